// Some trainings side by side: their curves, the settings that differ, and all metrics.

import { Curves, lineColour } from "./curves.js";
import { Series, ask } from "./data.js";
import { el, show } from "./dom.js";
import { seriesButtons } from "./metrics.js";
import { tagsOf } from "./notes.js";
import { changeSentences } from "./progress.js";
import { state, zoomButtons } from "./training.js";
import { link, setting } from "./trainings.js";
import * as words from "./words.js";
import { Zoom } from "./zoom.js";

export class ComparePage {
  constructor(place, keys) {
    Object.assign(this, { place, keys, zoom: new Zoom(() => this.draw()), series: new Map(), name: "", cluster: "" });
    this.curves = new Curves(this.zoom, {
      rounds: () => this.rounds,
      lines: () => this.lines(),
      series: () => this.name,
      label: () => `${words.seriesName(this.name)} of ${this.shown.length} trainings; the table has the results`,
      marks: () => this.shown.flatMap(({ changes }, index) => (changes?.marks ?? []).map((mark) => ({ ...mark, colour: lineColour(index) }))),
      height: 340,
      fitsOthers: true,
    });
    this.rounds = [];
    this.shown = [];
  }

  async refresh() {
    const listing = await ask("compare", { key: this.keys });
    const names = [...new Set(listing.series.flat())];
    names.sort((left, right) => right.includes("/") - left.includes("/") || left.localeCompare(right));
    if (!names.includes(this.name)) this.name = listing.mainSeries;
    const remaining = listing.trainings.map(({ key }) => key);
    const needed = remaining.map((key) => {
      const id = `${this.name} ${key}`;
      if (!this.series.has(id)) this.series.set(id, new Series(key, this.name));
      return this.series.get(id);
    });
    await Promise.all(needed.map((series) => series.update()));
    const results = await ask("results", { key: remaining, name: this.name });
    // A timer draws each page that has a listing, so the listing comes with the last answer.
    Object.assign(this, { listing, names, results, shown: needed });
    this.rounds = [...new Set(needed.flatMap((series) => series.rounds))].sort((left, right) => left - right);
    const row = new Map(this.rounds.map((round, index) => [round, index]));
    this.values = needed.map((series) => {
      const values = new Array(this.rounds.length).fill(null);
      series.rounds.forEach((round, index) => (values[row.get(round)] = series.all[index]));
      return values;
    });
    if (this.rounds.length) this.zoom.extend(this.rounds[0], this.rounds.at(-1));
    this.draw();
  }

  async act(action, name) {
    if (action === "series") {
      this.name = name;
      await this.refresh();
    } else if (action === "zoom") {
      if (name === "all") this.zoom.choose(null);
      else this.zoom.scale(name === "in" ? 0.5 : 2, this.zoom.range[1]);
    }
  }

  title(index) {
    const training = this.listing.trainings[index];
    return training.notes?.name || training.place.split("/").at(-1) || training.name;
  }

  lines() {
    return this.values.map((values, index) => ({
      name: this.title(index),
      values,
      colour: lineColour(index),
      width: 2,
      label: true,
      hasDiverged: Boolean(this.listing.trainings[index].divergence),
    }));
  }

  /** The value of each kept model, also on the same clusters if different ones measured them. */
  resultRows() {
    const { keptRounds, rounds, clustersDiffer, shared } = this.results;
    const name = words.seriesName(this.name);
    const result = (round, index) => (round === null ? "–" : `${words.value(this.values[index][this.rounds.indexOf(round)], this.name)} in round ${round}`);
    const changes = this.shown.map((series) => changeSentences(series.changes));
    return [
      row("kept model", keptRounds.map((round) => (round === null ? "–" : `round ${round}`))),
      row(clustersDiffer ? `${name} on different clusters` : name, rounds.map(result)),
      shared && row(`${name} on ${shared.clusters.length > 1 ? `the same ${shared.clusters.length} clusters` : shared.clusters[0]}`, shared.values.map((value) => words.value(value, this.name))),
      changes.some(Boolean) && row("changes of clusters", changes.map((text) => text || "–")),
    ];
  }

  head() {
    const { trainings } = this.listing;
    return el("thead", {}, el("tr", {}, el("td", {}), ...trainings.map((training, index) => el("th", { scope: "col" }, el("i", { style: { background: lineColour(index) } }), el("a", { href: link("training", [training.key]) }, this.title(index))))));
  }

  metricsCard() {
    const { metrics } = this.listing;
    const rows = metrics.map(({ name, values }) => row(words.seriesName(name), values.map((value) => (values.every((other) => Number.isInteger(other ?? 0)) ? (value ?? "–") : words.value(value)))));
    return el(
      "section",
      { class: "card", id: "all-metrics", hidden: !metrics.length },
      el("h2", {}, "All metrics"),
      el("p", { class: "note" }, "They are those of the kept model, or else of the last round that has them."),
      el("div", { class: "scroll" }, el("table", { class: "metrics" }, this.head(), el("tbody", {}, rows))),
    );
  }

  draw() {
    if (!this.place.isConnected) return; // an answer has come after the user left
    document.title = "Comparison";
    const { trainings, settings } = this.listing;
    const missing = this.keys.filter((key) => !trainings.some((training) => training.key === key)).map((key) => key.replace(/^run:.*\/|^hub:/, ""));
    show(
      this.place,
      el("div", { class: "heading" }, el("h1", {}, `Comparison of ${words.count(trainings.length, "training")}`), missing.length > 0 && el("p", { class: "box", id: "missing" }, `These trainings are not shown, because they were removed or the link is incomplete: ${missing.join(", ")}`)),
      el(
        "section",
        { class: "card" },
        el("h2", {}, "Learning curves"),
        seriesButtons(this.names, this.name),
        el("div", { id: "curve", "data-keep": true }),
        el("div", { class: "below" }, el("p", { class: "note", id: "keys" }, "Keys: ← → move, + − zoom, 0 shows all rounds."), zoomButtons()),
      ),
      el(
        "section",
        { class: "card" },
        el("h2", {}, "What differs"),
        el("div", { class: "scroll" }, el(
          "table",
          { class: "differences" },
          this.head(),
          el(
            "tbody",
            {},
            row("phase", trainings.map((training) => state(words.phaseOf(training)))),
            trainings.some(({ divergence }) => divergence) && row("divergence", trainings.map(({ lossCourse }) => lossCourse || "–")),
            trainings.some((training) => training.notes?.tags.length) && row("tags", trainings.map(tagsOf)),
            row("rounds", trainings.map((training) => training.round)),
            this.resultRows(),
            ...settings.map((difference) => row(difference.name, difference.values.map(setting))),
          ),
        )),
        this.results?.partitionsDiffer && el("p", { class: "note" }, "These runs have different partitions, so edges of the same name had other rows."),
        !settings.length && el("p", { class: "note" }, "All settings are the same."),
      ),
      this.metricsCard(),
    );
    const frame = document.getElementById("curve");
    if (this.curves.place.parentElement !== frame) frame.replaceChildren(this.curves.place);
    this.curves.draw();
  }
}

const row = (name, cells) => el("tr", {}, el("th", { scope: "row" }, name), ...cells.map((cell) => el("td", {}, cell)));
