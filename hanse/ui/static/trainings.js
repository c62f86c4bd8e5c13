// All trainings as a table that is sorted and filtered by their metrics and settings.

import { columnsOf, isMissing, order } from "./columns.js";
import { ask } from "./data.js";
import { el, list, show } from "./dom.js";
import { editNotes, tagsOf, titleOf } from "./notes.js";
import { formatMean, grouped, indexRanks } from "./sweeps.js";
import { state } from "./training.js";
import * as words from "./words.js";

export const COMPARED_AT_ONCE = 32;
const COUNTS = ["Round", "Clusters"];
const FACTS = [
  { id: "Training", of: titleOf, cell: nameCell },
  { id: "Phase", of: words.phaseOf, cell: phaseCell },
  { id: "Round", of: (training) => training.round, cell: ({ round, rounds }) => el("td", { class: "figure" }, rounds ? `${round} of ${rounds}` : round || "–") },
  { id: "Clusters", of: ({ clusters }) => parseInt(clusters) || 0, cell: ({ clusters }) => el("td", {}, clusters || "–") },
  { id: "Age", of: ({ createdAt }) => createdAt && -new Date(createdAt), cell: ({ createdAt }) => el("td", { class: "figure", title: words.exactly(createdAt) }, words.ago(createdAt)) },
].map((column) => ({ ...column, label: column.id, isUsual: true }));

/** What a person has chosen. It stays while they look at a training. */
const view = { filter: "", sortedBy: "", direction: 1, isShown: new Map(), chosen: new Set() };

export const link = (page, keys) => `#/${page}/${keys.map(encodeURIComponent).join(",")}`;

/** The address has the filter, so that a reload or a bookmark keeps it. */
function setFilter(text) {
  view.filter = text;
  if (text || location.hash.startsWith("#/trainings/")) history.replaceState(null, "", text ? link("trainings", [text]) : "#/");
}

export class TrainingsPage {
  constructor(place, [filter = view.filter]) {
    Object.assign(this, { place, keys: [] });
    setFilter(filter);
    place.addEventListener("input", (event) => {
      if (event.target.id !== "search") return;
      setFilter(event.target.value);
      this.search().then(() => this.draw(), () => {}); // the header reports a lost connection
    });
    new ResizeObserver(() => {
      if (this.listing && this.place.querySelector(".sortable") && this.width !== this.place.clientWidth) requestAnimationFrame(() => this.draw());
    }).observe(place);
  }

  async refresh() {
    const [listing] = await Promise.all([ask("trainings"), this.search()]);
    const running = (training) => (words.tone(training.phase) === "busy" ? 1 : 0);
    const began = (training) => training.createdAt ?? training.startedAt ?? "";
    this.listing = listing.trainings.sort(
      (left, right) => running(right) - running(left) || began(right).localeCompare(began(left)) || left.key.localeCompare(right.key),
    );
    this.notes = listing.notes;
    this.sweeps = listing.sweeps;
    this.draw();
  }

  /** The server applies the filter, with the parser of `hanse runs list --where`. */
  async search() {
    const turn = (this.turn = (this.turn ?? 0) + 1);
    const result = view.filter.trim() ? await ask("search", { text: view.filter }) : null;
    if (turn === this.turn) this.matching = result && { ...result, keys: new Set(result.keys) };
  }

  act(action, name) {
    const column = this.columns.find(({ id }) => id === name);
    if (action === "choose" && !view.chosen.delete(name)) view.chosen.add(name);
    else if (action === "notes") editNotes(this.listing.find(({ key }) => key === name));
    else if (action === "column") view.isShown.set(name, !this.visible.includes(column));
    else if (action === "sort") {
      const directions = this.listing.map((training) => training.directions[name]).filter(Boolean);
      const direction = directions.find(({ source }) => source === "Stated") ?? directions[0];
      const bestFirst = column.isMetric && direction?.mode === "Max" ? -1 : 1;
      Object.assign(view, { sortedBy: name, direction: view.sortedBy === name ? -view.direction : bestFirst });
    }
    this.draw();
  }

  draw() {
    if (!this.listing || !this.place.isConnected) return;
    document.title = "Trainings";
    const { keys, named = [], problem, sweeps = this.sweeps } = this.matching ?? {};
    this.ranks = indexRanks(sweeps);
    let shown = this.listing.filter(({ key }) => !keys || keys.has(key));
    this.columns = [...FACTS.slice(0, 3), ...columnsOf(shown), ...FACTS.slice(3)];
    const inUse = [view.sortedBy, ...this.columns.filter(({ id, label }) => [id, label, `spec.${id}`].some((name) => named.includes(name.toLowerCase()))).map(({ id }) => id)];
    this.visible = this.columns.filter(({ id, isUsual }) => view.isShown.get(id) ?? (isUsual || inUse.includes(id)));
    const { of: value, isMetric } = this.columns.find(({ id }) => id === view.sortedBy) ?? {};
    const goesLast = (training) => isMissing(value(training)) || Boolean(isMetric && this.ranks.get(training.key)?.whyNotRanked);
    if (value) shown.sort((left, right) => goesLast(left) - goesLast(right) || view.direction * order(value(left), value(right)));
    else shown = grouped(shown, this.ranks);
    this.isGrouped = !value;
    this.width = this.place.clientWidth;
    const nothing = problem || "No training matches the filter.";
    // Columns that nobody has asked for give way until the table fits: first the counts that say nothing, then the last setting.
    const unasked = this.visible.filter(({ id }) => !view.isShown.has(id) && !inUse.includes(id));
    const isSameInAll = ({ id, of }) => COUNTS.includes(id) && shown.every((training) => training.phase === "Completed" && of(training) === of(shown[0]));
    const spare = [...unasked.filter((column) => !FACTS.includes(column)).slice(1), ...unasked.filter(isSameInAll)];
    do {
      show(
        this.place,
        el("div", { class: "heading" }, el("h1", {}, "Trainings"), this.notes.map((note) => el("p", { class: "note box" }, note))),
        this.bar(shown),
        shown.length ? this.table(shown) : this.listing.length ? el("p", { class: "box", role: "status" }, nothing) : empty(),
      );
    } while (this.isTooWide() && spare.length && this.visible.splice(this.visible.indexOf(spare.pop()), 1));
  }

  isTooWide() {
    const frame = this.place.querySelector(".sortable")?.parentElement;
    return Boolean(frame) && frame.scrollWidth > frame.clientWidth;
  }

  /** The row above the runs of a sweep. */
  sweepRow({ tag, metric, groups, partitions }, runs) {
    const best = groups.find(({ isBest }) => isBest);
    const total = this.listing.filter(({ notes }) => notes?.tags.includes(tag)).length;
    const isFiltered = runs.length < total;
    const result = partitions > 1 ? `ranked within each of ${partitions} partitions` : best && `best ${metric} ${isFiltered ? "of these " : ""}${formatMean(best)}`;
    const diverged = runs.filter((run) => words.phaseOf(run) === "Diverged").length;
    const facts = [isFiltered ? `${runs.length} of ${total} runs` : words.count(runs.length, "run"), result, diverged && `${diverged} diverged`];
    const compare = el("a", { href: link("sweep", [tag]) }, "Table and curves");
    return el("tr", { class: "sweep", role: "row" }, el("th", { scope: "rowgroup", colspan: this.visible.length + 1 }, tag, el("span", { class: "note" }, facts.filter(Boolean).join(" · ")), compare));
  }

  /** The row above the runs that differ only in their seeds or folds. */
  groupRow({ metric, repetition }, group) {
    const seeds = `${group.counted < group.seeds ? `${group.counted} of ` : ""}${words.count(group.seeds, repetition)}`;
    const result = el("span", { class: "mean" }, group.counted ? `${metric} ${formatMean(group)} · ${seeds}` : seeds);
    return el("tr", { class: "seeds", role: "row" }, el("th", { scope: "rowgroup", colspan: this.visible.length + 1 }, group.title, result, group.isBest && bestFlag()));
  }

  bar(shown) {
    const chosen = this.listing.filter(({ key }) => view.chosen.has(key));
    const compare = (trainings, look, text) => el("a", { class: look, href: link("compare", trainings.map(({ key }) => key)) }, text);
    return el(
      "div",
      { class: "bar", hidden: this.listing.length < 2 && !view.filter },
      el("input", { id: "search", type: "search", value: view.filter, placeholder: "Filter: accuracy>0.8 tag=paper text", "aria-label": "Filter trainings" }),
      chosen.length > 1 ? compare(chosen, "button main", `Compare ${chosen.length} trainings`) : el("p", { class: "note" }, "Tick two or more to compare them."),
      shown.length > 1 && shown.length <= COMPARED_AT_ONCE && compare(shown, "button", `Show all ${shown.length} side by side`),
    );
  }

  table(shown) {
    const tick = ({ key, name, place }) => el("td", {}, el("input", { type: "checkbox", "data-do": "choose", "data-name": key, checked: view.chosen.has(key), "aria-label": `Compare ${name} ${place}` }));
    const table = list(
      ["Compare", ...this.visible.map(({ label }) => label)],
      shown.map((training) => [tick(training), ...this.visible.map((column) => column.cell?.(training, this) ?? valueCell(column, training))]),
    );
    table.classList.add("sortable");
    [...table.tBodies[0].rows].forEach((row, place) => {
      const [rank, previous] = [shown[place], shown[place - 1]].map((training) => this.ranks.get(training?.key));
      if (!this.isGrouped || !rank) return;
      const { sweep, group } = rank;
      row.classList.add("swept");
      if (previous?.sweep !== sweep) row.before(this.sweepRow(sweep, shown.filter(({ key }) => this.ranks.get(key)?.sweep === sweep)));
      if (sweep.hasSeeds && previous?.group !== group) row.before(this.groupRow(sweep, group));
    });
    this.visible.forEach(({ id, label }, place) => {
      const head = table.tHead.rows[0].cells[place + 1];
      head.replaceChildren(el("button", { class: "plain", "data-do": "sort", "data-name": id, title: `Sort by ${label}` }, label));
      if (id === view.sortedBy) head.setAttribute("aria-sort", view.direction > 0 ? "ascending" : "descending");
    });
    const choice = (column) => el("button", { "data-do": "column", "data-name": column.id, "aria-pressed": this.visible.includes(column) }, column.label);
    const choices = document.getElementById("columns")?.open ? this.columns.slice(1).map(choice) : [];
    return el(
      "div",
      { class: "card" },
      el("details", { id: "columns" }, el("summary", {}, `Columns: ${this.visible.length} of ${this.columns.length}`), el("div", { class: "choices" }, choices)),
      el("div", { class: "scroll" }, table),
    );
  }
}

function valueCell({ id, of, isMetric }, training) {
  const value = of(training);
  if (!isMetric) return el("td", { class: "setting" }, setting(value?.replace(/^sha256:(.{7}).*/, "$1")));
  const noise = !isMissing(value) && words.noise(training, id);
  const covered = !isMissing(value) && training.partial[id];
  const partial = covered && [" ", el("span", { class: "flag late", title: `It covers only ${covered}.` }, "partial")];
  return el("td", { class: "figure" }, words.value(value), partial, noise && [" ", el("span", { class: "flag late", title: noise }, "noisy")]);
}

const bestFlag = () => el("span", { class: "flag best" }, "best");
const aside = (text, title = text) => el("span", { class: "why", title }, text);

/** What tells a run without a name from the others: the time in its directory's name, or else that name's end. */
const endOf = (place) => place.split("/").at(-1).replace(/^.+-\d{8}-(?=\d{6})/, "…").replace(/^.{2,}(?=.{18}$)/u, "…");

function nameCell(training, { ranks, isGrouped }) {
  const { key, place, notes } = training;
  const { sweep, group } = ranks.get(key) ?? {};
  // The group's row has the shared settings, so a name such as `method=fedavg seed=1` needs only its seed.
  const shared = isGrouped && sweep?.hasSeeds ? group.title.split(" ") : [];
  const title = titleOf(training).split(" ").filter((word) => !shared.includes(word)).join(" ");
  const line = el(
    "div",
    { class: "one-line" },
    el("a", { href: link("training", [key]), title: `${titleOf(training)} ${place}` }, title || titleOf(training)),
    group?.isBest && !sweep.hasSeeds && bestFlag(),
    tagsOf(isGrouped && sweep ? { notes: { tags: notes.tags.filter((tag) => tag !== sweep.tag) } } : training),
    notes && !notes.name && el("span", { class: "why place", title: place }, endOf(place)),
    notes?.note && aside(notes.note),
    notes && el("button", { class: "link", "data-do": "notes", "data-name": key }, "Edit"),
  );
  return el("th", { scope: "row" }, el("div", { class: "shrinks" }, line));
}

function phaseCell(training, { ranks }) {
  const { key, cause, failedClusters, divergenceAdvice, unevaluated, message } = training;
  const whyNotRanked = ranks.get(key)?.whyNotRanked;
  const phase = words.phaseOf(training);
  const explanation = whyNotRanked || cause || unevaluated || divergenceAdvice || (words.tone(phase) === "good" ? "" : message);
  const failures = training.phase !== "Failed" && failedClusters.length > 0 && el("span", { class: "flag refused", title: failedClusters.join(", ") }, `failures at ${words.count(failedClusters.length, "edge")}`);
  const line = el("div", { class: "one-line" }, state(phase), failures, whyNotRanked && el("span", { class: "flag late" }, "not ranked"), explanation && aside(explanation));
  return el("td", { class: explanation && "prose" }, line);
}

const empty = () =>
  el(
    "section",
    { class: "card" },
    el("h2", {}, "There is no training yet"),
    el("p", {}, "Four hospitals train together on this machine with ", el("code", {}, "hanse simulate"), ". The run appears here by itself."),
  );

/** The first twelve digits tell digests apart, as in Docker's lists. */
export const setting = (text) => (text ? el("span", { title: text }, text.replace(/(sha256:[0-9a-f]{12})[0-9a-f]{52}/g, "$1…")) : "–");
