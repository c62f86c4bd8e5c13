// One sweep: its table, and for each partition the mean curve of each method with its band.

import { Curves, lineColour } from "./curves.js";
import { ask } from "./data.js";
import { el, show } from "./dom.js";
import { COMPARED_AT_ONCE, link } from "./trainings.js";
import * as words from "./words.js";
import { Zoom } from "./zoom.js";

export class SweepPage {
  constructor(place, [tag]) {
    Object.assign(this, { place, tag, keys: [], charts: [], zoom: new Zoom(() => this.draw()) });
  }

  async refresh() {
    this.listing = await ask("sweep", { tag: this.tag });
    const bands = this.listing.panels.flatMap((panel) => panel.bands);
    this.methods = [...new Set(bands.map(({ label }) => label))].sort();
    this.rounds = [...new Set(bands.flatMap(({ rounds }) => rounds))].sort((left, right) => left - right);
    if (this.rounds.length) this.zoom.extend(this.rounds[0], this.rounds.at(-1));
    this.draw();
  }

  /** A method has the same colour in all partitions. */
  lines(panel) {
    return (panel?.bands ?? []).filter(({ rounds }) => rounds.length).reverse().map(({ label, rounds, means, deviations }) => {
      const rows = new Map(rounds.map((round, row) => [round, row]));
      const aligned = (values) => this.rounds.map((round) => values[rows.get(round)] ?? null);
      return { name: label, values: aligned(means), deviations: aligned(deviations), colour: lineColour(this.methods.indexOf(label)), width: 2, label: true };
    });
  }

  chart(index) {
    return (this.charts[index] ??= new Curves(this.zoom, {
      rounds: () => this.rounds,
      lines: () => this.lines(this.listing.panels[index]),
      series: () => this.listing.metric,
      label: () => `mean ${this.listing.metric} of each method; the table has the results`,
      marks: () => [],
    }));
  }

  draw() {
    document.title = this.tag;
    const { runs, metric, caption, notes, table: [header, ...rows] } = this.listing;
    const panels = this.rounds.length ? this.listing.panels : [];
    const head = el("thead", {}, el("tr", {}, header.map((title) => el("th", { scope: "col" }, title))));
    const body = el("tbody", {}, rows.map((row) => el("tr", {}, row.map((cell) => el("td", {}, cell)))));
    const canCompare = runs.length > 1 && runs.length <= COMPARED_AT_ONCE;
    show(
      this.place,
      el("div", { class: "heading" }, el("h1", {}, `${this.tag}, ${words.count(runs.length, "run")}`)),
      el(
        "section",
        { class: "card" },
        el("h2", {}, "Results"),
        el("p", { class: "note" }, caption),
        el("div", { class: "scroll" }, el("table", { class: "numbers" }, head, body)),
        notes.map((note) => el("p", {}, note)),
        canCompare && el("p", {}, el("a", { href: link("compare", runs) }, "Show the runs side by side")),
      ),
      ...panels.map(({ title }, index) => el("section", { class: "card" }, el("h2", {}, title ? `${metric} with ${title}` : metric), el("div", { id: `panel-${index}`, "data-keep": true }))),
      el("p", { class: "note", id: "keys", hidden: !panels.length }, "A band is the mean ± standard deviation over the seeds or folds. Keys: ← → move, + − zoom, 0 shows all rounds."),
    );
    panels.forEach((_, index) => {
      const [frame, chart] = [this.place.querySelector(`#panel-${index}`), this.chart(index)];
      if (chart.place.parentElement !== frame) frame.replaceChildren(chart.place);
      chart.draw();
    });
  }
}
