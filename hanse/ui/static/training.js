// One training: what came out, whom it waits for, and what each cluster did in each round.

import { classesCard } from "./classes.js";
import { Curves, colour } from "./curves.js";
import { Outcomes, Series, apiAddress, ask } from "./data.js";
import { el, show } from "./dom.js";
import { failureCards } from "./failures.js";
import { filesCard } from "./files.js";
import { roundLists, seriesButtons } from "./metrics.js";
import { editNotes, tagsOf, titleOf } from "./notes.js";
import { changeSentences, ends, resultOf } from "./progress.js";
import { Timeline } from "./timeline.js";
import { usageCard } from "./usage.js";
import * as words from "./words.js";
import { Zoom } from "./zoom.js";

/** States of a cluster that a person should know of. Failures have their own cards. */
const PROBLEMS = {
  Lost: ["has lost its connection", "have lost their connections"],
  Refused: ["does not allow the training", "do not allow the training"],
  Waiting: ["cannot take part now", "cannot take part now"],
  Left: ["has left the federation", "have left the federation"],
  Excluded: ["does not take part", "do not take part"],
};
const TABLE_ROWS = 200;

export class TrainingPage {
  constructor(place, [key]) {
    Object.assign(this, { place, keys: [key], key, zoom: new Zoom(() => this.draw()), series: new Map(), name: "", cluster: "" });
    this.outcomes = new Outcomes(key);
    this.round = null;
    this.process = "";
    this.curves = new Curves(this.zoom, {
      rounds: () => this.shown.rounds,
      lines: () => this.lines(),
      series: () => this.name,
      label: () => this.described(),
      marks: () => this.marks(),
      chosen: (round) => this.timeline.choose(round),
      picked: (name) => this.pick(name),
      height: 400,
    });
    this.timeline = new Timeline(this.zoom, this.outcomes, (round) => this.open(round));
  }

  get sign() {
    return words.signOf(this.name, this.training.directions);
  }

  get shown() {
    return this.series.get(this.name) ?? { rounds: [], all: [], clusters: {} };
  }

  async refresh() {
    const { key } = this;
    this.training = await ask("training", { key });
    // the bytes and seconds of a first round that failed are no result
    if (this.training.phase === "Failed" && this.training.round <= 1 && !this.training.metric) this.training.series = [];
    const names = this.training.series;
    if (!names.includes(this.name)) this.name = names.length ? this.training.mainSeries : "";
    if (this.name && !this.series.has(this.name)) this.series.set(this.name, new Series(key, this.name));
    // other series are read when they are shown
    const [changed] = await Promise.all([this.series.get(this.name)?.update(), this.outcomes.update()]);
    const { rounds } = this.shown;
    if (rounds.length) this.zoom.extend(Math.min(rounds[0], this.outcomes.rounds[0] ?? Infinity), rounds.at(-1));
    if (changed || this.round === null) await this.read(this.round ?? this.outcomes.rounds.at(-1) ?? rounds.at(-1));
    await this.readClasses();
    if (this.training.place && this.training.isOver) await this.readFiles();
    if (this.process) await this.readLog();
    this.draw();
  }

  async read(round) {
    this.record = round === undefined ? null : await ask("round", { key: this.key, round }).catch(() => null);
  }

  /** Those of the chosen round, or else of the kept model. */
  async readClasses() {
    this.classes = await ask("classes", { key: this.key, round: this.round ?? [], cluster: this.cluster }).catch(() => undefined);
  }

  async readFiles() {
    this.saved = await ask("app-files", { key: this.key }).catch((error) => ({ note: error.message }));
  }

  async readLog() {
    this.log = await ask("log", { key: this.key, process: this.process }).catch((error) => ({ lines: [error.message] }));
  }

  // -- what a person does ----------------------------------------------------------------------------

  async act(action, name) {
    if (action === "series") {
      this.name = name;
      await this.refresh();
    } else if (action === "cluster") this.pick(name);
    else if (action === "zoom") {
      const around = this.timeline.round ?? this.zoom.range[1];
      if (name === "all") this.zoom.choose(null);
      else this.zoom.scale(name === "in" ? 0.5 : 2, around);
    } else if (action === "latest") {
      this.round = this.timeline.round = null;
      await this.refresh();
    } else if (action === "round") {
      this.timeline.choose(Number(name));
      document.querySelector(".record")?.scrollIntoView({ block: "center" });
    } else if (action === "log") {
      this.process = name;
      await this.readLog();
      this.draw();
      document.getElementById("log")?.scrollIntoView({ block: "nearest" });
    } else if (action === "download") await this.download(name);
    else if (action === "notes") editNotes(this.training);
    else if (action === "files") {
      this.saved = { note: "Fetching the model…" };
      this.draw();
      await this.readFiles();
      this.draw();
    }
  }

  async pick(name) {
    if (name && !(name in this.shown.clusters) && !this.training.memberships.some((membership) => membership.name === name)) return;
    this.cluster = this.cluster === name ? "" : name;
    if (this.classes?.note) await this.readClasses();
    this.draw();
  }

  async open(round) {
    this.round = round;
    await Promise.all([this.read(round), this.readClasses()]);
    this.draw();
  }

  /** Have the server fetch the model, which may take a while on a hub, and then download it. */
  async download(name) {
    this.fetching = "Fetching the model…";
    this.draw();
    try {
      await ask("model", { key: this.key });
      this.fetching = "";
      const link = el("a", { href: apiAddress("file", { key: this.key, name }), download: "" });
      document.body.append(link);
      link.click();
      link.remove();
    } catch (error) {
      this.fetching = error.message;
    }
    this.draw();
  }

  // -- the curve -------------------------------------------------------------------------------------

  lines() {
    const { all, clusters } = this.shown;
    const names = Object.keys(clusters).sort((left, right) => (left === this.cluster) - (right === this.cluster));
    const own = names.map((name) => ({
      name,
      values: clusters[name],
      colour: colour(name === this.cluster ? "chosen" : "others"),
      width: name === this.cluster ? 2.5 : 1.3,
      label: name === this.cluster,
    }));
    const whole = { name: "all clusters", values: all, colour: colour("accent"), width: 2.5, label: true };
    const hasAll = all.some((value) => value !== null);
    // the chosen cluster is drawn last, on top
    return hasAll ? [...own.filter((line) => !line.label), ...this.steadyLines(), whole, ...own.filter((line) => line.label)] : own;
  }

  /** The curve of the clusters that were there from first to last, if others came or went. */
  steadyLines() {
    const { changes } = this.shown;
    if (!changes?.steady.length || changes.areAllSteady) return [];
    return [{ name: changes.label, values: changes.values, colour: colour("line-2"), width: 2.5, dash: [7, 5], label: true }];
  }

  marks() {
    const marks = (this.shown.changes?.marks ?? []).map((mark) => ({ ...mark, colour: colour("faint") }));
    const round = this.training.model?.round;
    return round < this.shown.rounds.at(-1) ? [...marks, { round, text: "kept model", colour: colour("accent") }] : marks;
  }

  described() {
    const { rounds, all } = this.shown;
    const [from, to] = ends(all);
    const trend = from ? `from ${words.value(from.value, this.name)} to ${words.value(to.value, this.name)}` : "";
    return `${words.seriesName(this.name)} over ${words.count(rounds.length, "round")} ${trend}; the table below has the numbers`;
  }

  // -- drawing ---------------------------------------------------------------------------------------

  draw() {
    if (!this.place.isConnected) return; // an answer has come after the user left
    const { training } = this;
    document.title = `${titleOf(training)}: ${words.phaseOf(training)}`;
    const hasRounds = this.training.series.length > 0;
    show(
      this.place,
      this.heading(),
      failureCards(training, (cluster) => this.logButton(cluster ?? "aggregator")),
      this.resumeCard(),
      el("div", { class: "tiles" }, this.result(), this.model(), this.attention()),
      hasRounds ? this.curveCard() : this.startCard(),
      this.clustersCard(),
      usageCard(training),
      classesCard(this.classes),
      filesCard(training, this.saved),
      hasRounds && this.outcomes.rounds.length && Object.keys(this.outcomes.clusters).length ? this.roundsCard() : el("section", { hidden: true }),
      this.logCard(),
      this.settingsCard(),
    );
    this.mount("curve", this.curves.place);
    this.mount("timeline", this.timeline.place);
    if (hasRounds) this.curves.draw();
    this.timeline.draw();
  }

  mount(id, picture) {
    const frame = document.getElementById(id);
    if (frame && picture.parentElement !== frame) frame.replaceChildren(picture);
  }

  heading() {
    const { training } = this;
    const rounds = training.rounds ? `round ${training.round} of ${training.rounds}` : `round ${training.round}`;
    const moved = training.transfer.bytesUp + training.transfer.bytesDown;
    const began = training.startedAt && new Date(training.startedAt);
    const duration = (seconds) => words.duration(Math.max(seconds, 1));
    const facts = [
      training.round ? rounds : "",
      training.dataset && `dataset ${training.dataset}`,
      began && `started ${words.ago(began)}`,
      began && training.endedAt && `took ${duration(training.seconds)}`,
      began && !training.endedAt && !training.isOver && `running for ${duration((new Date() - began) / 1000)}`,
      moved && `${words.bytes(moved)} moved`,
      training.place,
    ];
    return el(
      "div",
      { class: "heading" },
      el("h1", {}, titleOf(training), " ", state(words.phaseOf(training))),
      el("p", { class: "sentence", id: "sentence" }, training.headline || training.message),
      Boolean(training.divergence) && !training.message.includes(training.divergence) && el("p", { class: "box" }, training.divergence),
      Boolean(training.unevaluated) && !training.message.includes(training.unevaluated) && el("p", { class: "box" }, training.unevaluated),
      training.diverged && el("p", { class: "sentence" }, training.diverged),
      training.share < 1 && el("p", { class: "note" }, `Reading the history: ${Math.round(training.share * 100)} %`),
      el("p", { class: "facts" }, facts.filter(Boolean).join(" · ")),
      training.notes && el("p", {}, el("button", { class: "link", "data-do": "notes" }, "Edit name, tags and note"), tagsOf(training)),
      training.notes?.note && el("p", { class: "written" }, training.notes.note),
    );
  }

  /** How to continue a simulation that has ended early. */
  resumeCard() {
    const { resume, wasCutShort } = this.training;
    if (!resume && !wasCutShort) return el("section", { hidden: true });
    const content = resume
      ? [el("p", {}, wasCutShort ? "To continue where it stopped, run this command:" : "If the cause was outside the app and the data, remove it and run this command:"), el("p", { class: "path" }, el("code", {}, resume))]
      : el("p", {}, "It cannot be resumed, because this machine has no checkpoint of it. Run the simulation again.");
    return el("section", { class: "card", id: "resume" }, el("h2", {}, "Continue this simulation"), content);
  }

  result() {
    const result = resultOf(this.shown, this.training.model?.round, this.sign);
    const sharing = this.training.noiseSharing ?? undefined;
    if (!result) return tile("Result", el("p", { class: "big" }, "–"), sharing ?? (this.training.isOver ? "No round has ended." : "No round has ended yet."));
    const why = this.training.directions[this.name]?.sentence;
    const direction = this.sign && why ? [el("p", { class: "note", title: why }, `${this.sign > 0 ? "Higher" : "Lower"} is better.`)] : [];
    // The status of 0.8.0 tells of noise only at the end, but each round has the notices of its gates.
    const replies = Object.values(this.record?.phases?.Train?.clusters ?? {});
    const noise = words.noise(this.training, this.name, this.training.hasNoise || replies.some(({ notices }) => notices?.includes("NoiseAdded")));
    const covered = this.training.partial[this.name];
    const partial = covered && `It covers only ${covered}.`;
    return tile(sentenceCase(words.seriesName(this.name)), el("p", { class: "big" }, words.value(result.value, this.name)), partial, noise, ...result.sentences, sharing, ...direction);
  }

  model() {
    const { model, isOver } = this.training;
    if (!model) {
      return tile("Model", el("p", { class: "big" }, isOver ? "none" : "not yet"), isOver ? "This training has stored no model." : "It is stored here when the training has ended.");
    }
    const clusters = Object.entries(model.examples);
    const total = clusters.reduce((sum, [, number]) => sum + number, 0);
    return tile(
      "Model",
      el(
        "p",
        { class: "buttons" },
        el("button", { class: "main", "data-do": "download", "data-name": "model.safetensors" }, "Download the model"),
        el("button", { "data-do": "download", "data-name": "card.json" }, "Model card"),
      ),
      this.fetching && el("p", { class: "note", role: "status" }, this.fetching),
      el("p", { class: "path" }, el("code", {}, model.place)),
      el(
        "details",
        {},
        el("summary", {}, `From round ${model.round}`, total ? `, trained on ${words.count(total, "example")} of ${words.count(clusters.length, "cluster")}` : ""),
        el(
          "dl",
          {},
          ...clusters.flatMap(([name, number]) => [el("dt", {}, name), el("dd", {}, words.count(number, "example"))]),
          fact("SHA-256", model.sha256),
          fact("app", model.appDigest),
          ...Object.entries(model.versions).map(([name, version]) => fact(name, version)),
          ...Object.entries(model.arrays).slice(0, 20).map(([name, shape]) => fact(`array ${name}`, (shape ?? []).join(" × ") || "scalar")),
        ),
      ),
    );
  }

  /** What needs a person, or whom the round waits for. */
  attention() {
    const { training } = this;
    const { memberships, awaited, isOver } = training;
    if (training.isResuming) return tile("Clusters", el("p", { class: "big" }, "–"), "They are rejoining.");
    if (!memberships.length) return tile("Clusters", el("p", { class: "big" }, "–"), isOver ? "None was selected." : "None has been selected yet.");
    const failed = memberships.filter((membership) => membership.hasFailed);
    const absent = memberships.filter((membership) => !membership.hasFailed && membership.state in PROBLEMS);
    const unanswered = memberships.filter((membership) => this.neverReplied(membership));
    const item = (group, text) => el("li", {}, el("b", {}, short(group.map((membership) => membership.name))), text);
    const items = [
      failed.length > 0 && item(failed, " failed; see above."),
      ...Object.entries(PROBLEMS).map(([problem, [singular, plural]]) => {
        const group = absent.filter((membership) => membership.state === problem);
        return group.length > 0 && item(group, ` ${group.length > 1 ? plural : singular}.`);
      }),
      unanswered.length > 0 && training.round > 0 && item(unanswered, " had not replied when the training ended."),
      ...this.counts().map((count) => count.late > 0 && item([count], ` was late in ${words.count(count.late, "round")}.`)),
      ...this.counts()
        .filter((count) => count.refused > 0 && ![...failed, ...absent].some((membership) => membership.name === count.name))
        .map((count) => item([count], [`: ${count.why} in ${words.count(count.refused, "round")}. `, el("button", { class: "link", "data-do": "round", "data-name": count.lastRefused }, "Show why")])),
    ].filter(Boolean);
    const active = memberships.length - failed.length - absent.length - unanswered.length;
    const [headline, caption] = awaited.length
      ? [short(awaited), `to finish round ${training.round}${training.roundStartedAt ? `, which began ${words.ago(training.roundStartedAt)}` : ""}`]
      : training.phase === "Failed" && failed.length
        ? [`${failed.length} of ${memberships.length}`, "failed"]
        : [`${active} of ${memberships.length}`, `${training.wasCutShort ? "took part until the interruption" : isOver ? "took part until the end" : "take part"}${items.length || !training.round ? "" : "; none was late"}`];
    return tile(
      awaited.length ? "Waiting for" : "Clusters",
      el("p", { class: awaited.length ? "big long" : "big" }, headline),
      caption,
      items.length > 0 && el("ul", { class: "problems", id: "problems" }, ...items.slice(0, 6), items.length > 6 && el("li", {}, `and ${items.length - 6} more, see below`)),
    );
  }

  /** Whether the training is over without a reply of a cluster that had no problem. */
  neverReplied(membership) {
    const isUnused = ["Selected", "Preparing", "Ready"].includes(membership.state) && !membership.lastUpdateAt && !membership.examples;
    return this.training.isOver && isUnused && !membership.hasFailed;
  }

  /** For each cluster, how many of its rounds counted, and in how many it was late or refused. */
  counts() {
    const { outcomes } = this;
    return Object.entries(outcomes.clusters).map(([name, letters]) => {
      const tally = { name, asked: 0, counted: 0, late: 0, refused: 0 };
      for (const [row, letter] of [...letters].entries()) {
        const reason = outcomes.meaning[letter];
        if (reason === undefined) continue;
        const { kind, text } = words.outcome(reason);
        tally.asked += 1;
        if (kind === "counted" && outcomes.rounds[row] === 0) continue; // what an app asks before its first round
        if (kind in tally) tally[kind] += 1;
        if (kind === "refused") tally.lastRefused = outcomes.rounds[row];
        if (kind === "refused") tally.why = tally.why && tally.why !== text ? "failed" : text;
      }
      return tally;
    });
  }

  startCard() {
    return el("section", { class: "card" }, el("h2", {}, "Learning curve"), el("p", { class: "note" }, this.training.isOver ? "No round has ended with metrics." : "It appears here with the first round."));
  }

  curveCard() {
    const clusters = Object.keys(this.shown.clusters).length;
    return el(
      "section",
      { class: "card", "aria-labelledby": "curve-title" },
      el("div", { class: "bar" }, el("h2", { id: "curve-title" }, "Learning curve"), seriesButtons(this.training.series, this.name)),
      el("div", { id: "curve", "data-keep": true }),
      el(
        "div",
        { class: "below" },
        el("p", { class: "note" }, clusters ? "Blue: all clusters together. Grey: each cluster; choose one to highlight it." : "The clusters' own values are not known."),
        zoomButtons(),
      ),
      el(
        "p",
        { class: "note", id: "changes", hidden: !this.shown.changes },
        changeSentences(this.shown.changes) || "The clusters differ from round to round.",
        this.steadyLines().map(({ name }) => ` Green, dashed: ${name} in every round.`),
      ),
      this.numbers(),
      roundLists(this.record),
    );
  }

  /** The same numbers as a table, for screen readers and for copying. */
  numbers() {
    const { rounds, all, clusters } = this.shown;
    const names = Object.keys(clusters).sort();
    const [first, last] = this.zoom.range;
    const rows = rounds.map((round, row) => [round, row]).filter(([round]) => round >= first && round <= last);
    const isOpen = document.getElementById("numbers")?.open;
    const shown = isOpen ? rows.slice(-TABLE_ROWS) : [];
    return el(
      "details",
      { id: "numbers" },
      el("summary", {}, "The numbers as a table"),
      rows.length > TABLE_ROWS && el("p", { class: "note" }, `These are the last ${TABLE_ROWS} of the rounds in view; zoom in to see others.`),
      el(
        "div",
        { class: "scroll" },
        el(
          "table",
          { class: "numbers" },
          el("thead", {}, el("tr", {}, ...["Round", "All clusters", ...names].map((name) => el("th", { scope: "col" }, name)))),
          el(
            "tbody",
            {},
            ...shown.map(([round, row]) =>
              el("tr", {}, el("th", { scope: "row" }, round), ...[all, ...names.map((name) => clusters[name])].map((values) => el("td", {}, words.value(values[row], this.name)))),
            ),
          ),
        ),
      ),
    );
  }

  clustersCard() {
    const counts = new Map(this.counts().map((tally) => [tally.name, tally]));
    const { clusters, rounds } = this.shown;
    const hasValues = Object.keys(clusters).length > 0;
    const name = words.seriesName(this.name);
    return el(
      "section",
      { class: "card", "aria-labelledby": "clusters-title" },
      el("h2", { id: "clusters-title" }, "Clusters"),
      !this.training.memberships.length && el("p", { class: "note" }, "No cluster takes part yet."),
      el(
        "table",
        { class: "memberships" },
        el(
          "thead",
          {},
          el("tr", {}, el("th", { scope: "col" }, "Cluster"), hasValues && el("th", { scope: "col" }, `${sentenceCase(name)}, first → last`), counts.size > 0 && el("th", { scope: "col" }, "Rounds that counted")),
        ),
        el(
          "tbody",
          {},
          ...this.training.memberships.map((membership) => {
            const [from, to] = ends(clusters[membership.name] ?? []);
            const count = counts.get(membership.name);
            const missed = to && rounds[to.row] < rounds.at(-1);
            return el(
              "tr",
              { class: membership.name === this.cluster ? "chosen" : "" },
              el(
                "th",
                { scope: "row" },
                el("button", { class: "plain", "data-do": "cluster", "data-name": membership.name, "aria-pressed": membership.name === this.cluster }, membership.name),
                " ",
                state(this.neverReplied(membership) ? (this.training.round ? "NoReply" : "NotAsked") : membership.state),
                membership.transfer && !this.training.isOver && transferNote(membership.transfer),
                membership.reason && !membership.hasFailed && el("p", { class: "why" }, membership.message?.split("\n")[0] || words.spaced(membership.reason)),
                membership.reason && !membership.hasFailed && this.logButton(membership.name),
              ),
              hasValues &&
                el(
                  "td",
                  {},
                  to ? el("span", { class: "from-to" }, `${words.value(from.value, this.name)} → ${words.value(to.value, this.name)}`) : "–",
                  " ",
                  to && from.row !== to.row && gain(from.value, to.value, this.name, this.sign),
                  missed && el("p", { class: "why" }, `last in round ${rounds[to.row]}`),
                ),
              counts.size > 0 &&
                el(
                  "td",
                  {},
                  count ? `${count.counted} of ${this.outcomes.rounds.length - (this.outcomes.rounds[0] === 0)}` : "–",
                  count?.late ? el("span", { class: "flag late" }, `${count.late} late`) : null,
                  count?.refused ? el("span", { class: "flag refused" }, `${count.refused} × ${count.why}`) : null,
                ),
            );
          }),
        ),
      ),
    );
  }

  logButton(cluster) {
    const process = [`${cluster}.client`, cluster].find((name) => this.training.processes.includes(name));
    return process ? el("button", { class: "link", "data-do": "log", "data-name": process }, "Last log lines") : null;
  }

  roundsCard() {
    const kinds = new Set(Object.values(this.outcomes.meaning).map((reason) => words.outcome(reason).kind));
    const names = { counted: "counted", awaited: "awaited", late: "late", refused: "refused, failed or lost" };
    return el(
      "section",
      { class: "card", "aria-labelledby": "rounds-title" },
      el("h2", { id: "rounds-title" }, "Rounds"),
      el(
        "div",
        { class: "below" },
        el("p", { class: "legend" }, ...Object.entries(names).filter(([kind]) => kinds.has(kind)).map(([kind, text]) => el("span", {}, el("i", { class: kind }), text))),
        zoomButtons(),
      ),
      el("div", { id: "timeline", "data-keep": true }),
      el("p", { class: "note", id: "keys" }, "Choose a round to see who took how long. Keys: ← → move, + − zoom, 0 shows all rounds."),
      this.record && this.recorded(),
    );
  }

  /** Who did what and for how long in one round. */
  recorded() {
    const { record } = this;
    const phases = Object.entries(record.phases ?? {}).filter(([, phase]) => phase.clusters);
    const parts = phases.flatMap(([, phase]) => Object.values(phase.clusters));
    const length = Math.max(record.seconds ?? 0, ...parts.map((part) => (part.startedAt ?? 0) + (part.seconds ?? 0)), 0.001);
    const names = [...new Set(phases.flatMap(([, phase]) => Object.keys(phase.clusters)))].sort();
    const share = (seconds) => `${((100 * (seconds ?? 0)) / length).toFixed(2)}%`;
    const moved = parts.reduce((sum, part) => sum + (part.bytesSent ?? 0) + (part.bytesReceived ?? 0), 0);
    return el(
      "div",
      { class: "record" },
      el(
        "h3",
        {},
        `Round ${record.round}`,
        el("small", {}, [record.seconds !== undefined && ` ${words.duration(record.seconds)}`, moved && words.bytes(moved)].filter(Boolean).join(" · ")),
        this.round !== null && el("button", { class: "link", "data-do": "latest" }, "Follow the latest round"),
      ),
      el(
        "table",
        { class: "spans" },
        el("tbody", {}, ...names.map((name) => {
          const own = phases.filter(([, phase]) => phase.clusters[name]);
          const bad = own.map(([, phase]) => phase.clusters[name]).find((part) => words.outcome(part.outcome ?? "").kind !== "counted");
          const took = own.reduce((sum, [, phase]) => sum + (phase.clusters[name].seconds ?? 0), 0);
          const filters = [...new Set(own.flatMap(([, phase]) => phase.clusters[name].filters ?? []))];
          const notices = [...new Set(own.flatMap(([, phase]) => phase.clusters[name].notices ?? []))].map(words.spaced);
          return el(
            "tr",
            {},
            el("th", { scope: "row" }, name),
            el(
              "td",
              { class: "track" },
              ...own.map(([phase, { clusters }]) => {
                const part = clusters[name];
                const { kind, text } = words.outcome(part.outcome ?? "");
                const seconds = part.seconds ?? length - (part.startedAt ?? 0);
                const title = `${phase}: ${words.duration(seconds)}${part.workingSeconds === undefined ? "" : `, of which the app ran ${words.duration(part.workingSeconds)}`}; ${text}`;
                return el("span", { class: `span ${kind}`, title, style: { left: share(part.startedAt), width: share(seconds) } }, phase === "Train" ? "trains" : phase === "Evaluate" ? "evaluates" : phase);
              }),
            ),
            el("td", { class: "took" }, took ? words.duration(took) : "–"),
            el("td", { class: bad || filters.length ? "why" : "why usual" }, bad ? [sentenceCase(words.outcome(bad.outcome ?? "").text), !this.hasCard(name) && bad.message].filter(Boolean).join(". ") : filters.length ? ["counted", notices.join(", "), `filters: ${filters.join(", ")}`].filter(Boolean).join("; ") : "counted"),
          );
        })),
      ),
      record.detailsOmitted && el("p", { class: "note" }, "The clusters' parts were left out, because the history had reached its largest size."),
    );
  }

  /** Whether the failure of a reply is at the top of the page. A round that the user has chosen repeats it. */
  hasCard(cluster) {
    return this.round === null && this.training.failures.some(({ clusters, rounds }) => clusters.includes(cluster) && rounds.includes(this.record.round));
  }

  logCard() {
    const { processes } = this.training;
    if (!processes.length) return el("section", { hidden: true });
    return el(
      "section",
      { class: "card", id: "log", "aria-labelledby": "log-title" },
      el("h2", { id: "log-title" }, "Logs"),
      el("div", { class: "choices", role: "group", "aria-label": "Whose log to show" }, ...processes.map((name) => el("button", { "data-do": "log", "data-name": name, "aria-pressed": name === this.process }, name))),
      this.process && el("pre", { tabindex: 0, "aria-label": `Last lines of ${this.process}` }, this.log.lines.slice(-100).join("\n") || "It has written nothing."),
    );
  }

  settingsCard() {
    return el(
      "section",
      { class: "card" },
      el("details", {}, el("summary", {}, el("h2", {}, "Settings")), el("dl", {}, ...this.training.settings.map((setting) => fact(setting.name, setting.value)))),
    );
  }
}

export function zoomButtons() {
  return el(
    "div",
    { class: "zoom", role: "group", "aria-label": "Rounds in view" },
    el("button", { "data-do": "zoom", "data-name": "out", "aria-label": "Show more rounds" }, "−"),
    el("button", { "data-do": "zoom", "data-name": "in", "aria-label": "Show fewer rounds" }, "+"),
    el("button", { "data-do": "zoom", "data-name": "all" }, "All rounds"),
  );
}

/** A state as a word with a coloured dot. */
export const state = (word) => el("span", { class: `state ${words.tone(word)}` }, words.spaced(word));

const tile = (title, ...content) => el("section", { class: "tile" }, el("h2", {}, title), ...content.map((part) => (typeof part === "string" ? el("p", {}, part) : part)));
const fact = (name, text) => (text ? [el("dt", {}, name), el("dd", {}, text)] : []);
const sentenceCase = (text) => text.charAt(0).toUpperCase() + text.slice(1);
const short = (names) => (names.length > 3 ? `${names.slice(0, 2).join(", ")} and ${names.length - 2} more` : names.join(", "));

function gain(from, to, series, sign) {
  const progress = sign * (to - from);
  return el("span", { class: progress > 0 ? "gain better" : progress < 0 ? "gain worse" : "gain" }, words.change(from, to, series));
}

function transferNote({ direction, doneBytes, totalBytes, bytesPerSecond, secondsLeft }) {
  const pace = bytesPerSecond ? ` at ${words.bytes(bytesPerSecond)}/s, ${words.duration(secondsLeft)} left` : "";
  return el("p", { class: "why transfer" }, `${direction}s ${words.bytes(doneBytes)} of ${words.bytes(totalBytes)}${pace}`);
}
