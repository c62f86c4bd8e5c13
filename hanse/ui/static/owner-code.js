// Shows an owner the files of an app: as a part of a review, or alone for an app that runs or was decided.

import { ask } from "./data.js";
import { el } from "./dom.js";
import { addressOf, bullets, download, faint, prose } from "./owner-parts.js";
import * as words from "./words.js";

/** The comparisons in a review, with their titles. The first one that has lines is shown first. */
const DIFFERENCES = { difference: "All changes", templateDifference: "Changes to the template" };

export class CodeReader {
  /** `query` identifies the app for the server. `app` has its `files`, and in a review also the differences. */
  constructor(query, app) {
    Object.assign(this, { query, app, contents: new Map() });
  }

  async begin() {
    const { files } = this.app;
    if (files) await this.choose(this.differences()[0] ?? String(Math.max(files.findIndex(({ path }) => /client[^/]*\.py$/.test(path)), 0)));
    return this;
  }

  differences() {
    return Object.keys(DIFFERENCES).filter((name) => this.app[name]?.lines.length > 0);
  }

  async choose(name) {
    this.chosen = name;
    if (name in DIFFERENCES || this.contents.get(name)?.lines) return;
    this.contents.set(name, await ask("owner/file", { ...this.query, number: name }).catch((error) => ({ problem: error.message })));
  }

  async show(name, page) {
    await this.choose(name);
    page.draw();
    document.querySelector(".listing")?.scrollTo(0, 0);
  }

  card() {
    const { files } = this.app;
    if (!files) return el("section", { class: "card", id: "code" }, el("h2", {}, "The code"), el("p", { class: "note" }, "The code cannot be shown. The note at the top says why."));
    const choice = (name, ...content) => el("li", {}, el("button", { "data-do": "choose", "data-name": name, "aria-pressed": name === this.chosen }, content));
    const content = this.chosen in DIFFERENCES ? this.app[this.chosen] : this.contents.get(this.chosen);
    return el(
      "section",
      { class: "card", id: "code" },
      el("div", { class: "below" }, el("h2", {}, "The code"), download("app", this.query, "Download it")),
      el(
        "div",
        { class: "reader" },
        el(
          "ul",
          { class: "paths", "aria-label": "Files" },
          this.differences().map((name) => choice(name, el("b", {}, DIFFERENCES[name]))),
          files.map(({ path, bytes, change }, number) => choice(String(number), el("span", {}, path), change ? el("span", { class: "flag late" }, change) : faint(words.bytes(bytes)))),
        ),
        content?.lines ? this.listing(content) : el("p", { class: "note" }, prose(content?.problem ?? "Reading…")),
      ),
      content?.leftOut > 0 && el("p", { class: "box" }, `${words.count(content.leftOut, "more line is", "more lines are")} too long for this page. Download the app to read all of it.`),
    );
  }

  /** The lines are made once. `data-keep` and the id leave them alone while the same file is chosen. */
  listing({ lines }) {
    const id = `listing-${this.chosen}`;
    const isDifference = this.chosen in DIFFERENCES;
    const number = (value) => el("span", { class: "at", "aria-hidden": true }, value ? String(value) : "");
    const ofFile = (pieces, index) => el("div", {}, number(index + 1), el("code", {}, pieces.map(([look, text]) => (look ? el("span", { class: look }, text) : text))));
    const ofDifference = ([kind, before, after, text]) =>
      ["file", "gap"].includes(kind) ? el("div", { class: kind }, text) : el("div", { class: kind }, number(before), number(after), el({ added: "ins", removed: "del" }[kind] ?? "code", {}, text));
    const rows = document.getElementById(id) ? [] : lines.length ? lines.map(isDifference ? ofDifference : ofFile) : el("div", { class: "gap" }, "This file has no lines to show.");
    const label = DIFFERENCES[this.chosen] ?? this.app.files[this.chosen].path;
    return el("div", { class: isDifference ? "listing compared" : "listing", id, "data-keep": true, tabindex: 0, role: "region", "aria-label": label }, rows);
  }
}

/** The page of an app that the edge has stored, by its digest. */
export class CodeView {
  constructor(page, key, digest) {
    Object.assign(this, { page, key, digest, failure: "This app cannot be shown" });
  }

  back() {
    return el("a", { href: addressOf(this.key) }, "← Your edge");
  }

  async load() {
    const query = { key: this.key, digest: this.digest };
    return (this.reader ??= await new CodeReader(query, await ask("owner/code", query)).begin());
  }

  act(_, name) {
    this.reader.show(name, this.page);
  }

  parts(reader) {
    const { packages, unusualLines, gaps } = reader.app;
    document.title = "The code of an app";
    return [
      el(
        "div",
        { class: "heading" },
        el("p", {}, this.back()),
        el("h1", {}, "The code of an app"),
        el("p", { class: "facts" }, "These files have the digest ", el("code", {}, this.digest), "."),
        el("p", { class: "facts" }, packages.length ? `Packages: ${packages.join(", ")}` : "The app brings no packages."),
      ),
      el("div", { class: "stack", hidden: !gaps.length }, gaps.map((gap) => el("p", { class: "box" }, prose(gap)))),
      unusualCard(unusualLines),
      reader.card(),
    ];
  }
}

export const unusualCard = (lines) =>
  lines.length > 0 && el("section", { class: "card", id: "unusual" }, el("h2", {}, "Lines that may not look like what they are"), bullets(lines.map((line) => el("code", {}, line))));
