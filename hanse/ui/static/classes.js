// Metrics by class and confusion matrices. hanse/common/display/class_metrics.py has made the tables.

import { el } from "./dom.js";

export function classesCard({ round, measures = [], matrices = [], note } = {}) {
  if (!measures.length && !matrices.length) return el("section", { hidden: true });
  return el(
    "section",
    { class: "card", id: "classes" },
    el("h2", {}, `By class, in round ${round}`),
    note && el("p", { class: "note" }, `${note} Choose a cluster above to see it here.`),
    [matrices, measures].map((tables) => tables.length > 0 && el("div", { class: "figures" }, tables.map(heatMap))),
  );
}

function heatMap({ title, corner, rows, columns, cells }) {
  const cell = (label) => ({ text, shade, warning }, place) => el("td", { title: `${label}, ${columns[place]}: ${text}`, style: { background: `rgb(50 140 220 / ${0.6 * shade})` } }, text, warning && el("small", {}, warning));
  const head = el("tr", {}, [corner, ...columns].map((name) => el("th", { scope: "col" }, name)));
  const body = rows.map((label, row) => el("tr", {}, el("th", { scope: "row" }, label), cells[row].map(cell(label))));
  return el("figure", {}, el("figcaption", {}, title), el("div", { class: "scroll" }, el("table", { class: "heat" }, el("thead", {}, head), el("tbody", {}, body))));
}
