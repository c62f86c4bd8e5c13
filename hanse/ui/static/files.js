// The files that a ServerApp has saved. A browser runs no script of an <img>, and all other content is text.

import { apiAddress } from "./data.js";
import { el } from "./dom.js";
import * as words from "./words.js";

/** `saved` is {files} or {note}. It is undefined while the files are on a hub. */
export function filesCard({ key, place, model }, saved) {
  if (place ? !saved?.files?.length && !saved?.note : !model) return el("section", { hidden: true });
  return el(
    "section",
    { class: "card", id: "files" },
    el("h2", {}, "Files of the app"),
    saved?.note && el("p", { class: "note", role: "status" }, saved.note),
    !place && !saved?.files && el("p", {}, el("button", { "data-do": "files" }, "Fetch them with the model")),
    saved?.files && el("div", { class: "figures" }, saved.files.length ? saved.files.map((file) => figure(key, file)) : "It has saved none."),
  );
}

function figure(key, { name, bytes, image, rows, text, partial }) {
  const address = apiAddress("app-file", { key, name });
  const row = (cells, index) => el("tr", {}, cells.map((cell) => el(index ? "td" : "th", {}, cell)));
  return el(
    "figure",
    {},
    el("figcaption", {}, el("a", { href: address, download: "" }, name), el("span", { class: "why" }, ` ${words.bytes(bytes)}${partial ? "; this is its beginning" : ""}`)),
    image && el("img", { src: address, alt: name }),
    rows.length > 0 && el("div", { class: "scroll" }, el("table", { class: "numbers" }, rows.map(row))),
    text && el("pre", { tabindex: 0 }, text),
  );
}
