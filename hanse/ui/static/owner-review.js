// What one training asks of the owner: its terms, its code and the difference, with Approve and Reject.
// The page is about one request, which is a hash of the terms. If the training changes, the page says so, and keeps the old code.

import { ask } from "./data.js";
import { el, list } from "./dom.js";
import { CodeReader, unusualCard } from "./owner-code.js";
import { addressOf, bullets, confirm, faint, prose, USES } from "./owner-parts.js";
import * as words from "./words.js";

const REASON_CHARACTERS = 300;
const SPANS = [["30", "30 days"], ["1", "1 day"], ["7", "7 days"], ["90", "90 days"], ["365", "1 year"], ["", "until I withdraw it"]];

export class ReviewView {
  constructor(page, key, request) {
    Object.assign(this, { page, key, request });
  }

  /** `parts` has each term's label, the words for an empty one, and whether it is code. */
  term(name, value) {
    const [, ifEmpty, isCode] = this.review.parts[name] ?? [];
    if (!value || value === "{}") return faint(ifEmpty || "none");
    return isCode ? el("code", {}, value) : String(value);
  }

  async load() {
    const edge = await ask("owner/edge", { key: this.key });
    const waits = edge.waiting.some((row) => row.request === this.request);
    const lacksCode = !this.review || (!this.review.files && this.review.terms.appDigest);
    if (waits && lacksCode) {
      const query = { key: this.key, request: this.request };
      const review = await ask("owner/review", query);
      Object.assign(this, { review, reader: await new CodeReader(query, review).begin() });
    }
    return { waits, successor: edge.waiting.find((row) => row.request && row.training === this.review?.terms.training) };
  }

  act(action, name) {
    if (action === "choose") return this.reader.show(name, this.page);
    const { key, request } = this;
    const { terms, files } = this.review;
    const done = () => location.replace(addressOf(key));
    const subject = el("p", { class: "why" }, "App: ", this.term("appDigest", terms.appDigest));
    if (action === "approve") {
      const span = el("select", {}, SPANS.map(([days, text]) => el("option", { value: days }, text)));
      const content = [
        el("p", {}, `It may then ${USES[terms.use]} ${terms.dataset}, ${terms.project ? "with exactly this app, in the runs that the review describes. Anything else" : "with exactly this app and run config. If either changes, it"} waits again.`),
        subject,
        !files && el("p", { class: "box" }, "This page could not show you its code."),
        el("label", {}, "Valid for", span),
      ];
      confirm({ key, action, title: `Approve ${terms.training}?`, content, button: "Approve", fields: () => ({ request, days: Number(span.value) || null }), done });
    } else {
      const reason = el("textarea", { rows: 3, maxlength: REASON_CHARACTERS });
      const content = [el("p", {}, "The data scientist reads your reason, but not your name. A corrected version waits again."), subject, el("label", {}, "Reason", reason)];
      confirm({ key, action, title: `Reject ${terms.training}?`, content, button: "Reject", isHarsh: true, fields: () => ({ request, reason: reason.value }), done });
    }
  }

  parts({ waits, successor }) {
    const back = el("p", {}, el("a", { href: addressOf(this.key) }, "← Your edge"));
    const gone = el(
      "p",
      { class: "box", id: "gone", role: "status", hidden: waits },
      !waits && (successor ? ["The training has changed while you read it, so you cannot decide about this version. ", el("a", { href: addressOf(this.key, successor.request) }, "Review the new one"), "."] : "This request no longer waits. The training has changed or ended, or it was decided."),
    );
    document.title = `Review ${this.review?.terms.training ?? ""}`;
    if (!this.review) return [back, gone];
    const { terms, rule, policy, parts, summary, details, gaps, leaves, signatures, packages, origins, unusualLines, forbidden } = this.review;
    const shown = Object.keys(parts).filter((name) => terms[name] || parts[name][1]);
    const isCompared = this.reader.differences().length > 0;
    const isClosed = !waits || Boolean(forbidden);
    return [
      el("div", { class: "heading" }, back, el("h1", {}, terms.training), el("p", { class: "facts" }, `It wants to ${USES[terms.use]} ${terms.dataset}. The rule ${rule} of your policy ${policy} asks for your approval.`)),
      summary.length > 0 && el("section", { class: "card", id: "answer" }, el("h2", {}, "In short"), el("p", {}, el("b", {}, prose(summary[0]))), bullets(summary.slice(1).map(prose))),
      details.length > 0 && el("section", { class: "card", id: "details" }, el("h2", {}, "In detail"), bullets(details.map(prose))),
      el("div", { class: "stack", hidden: !gaps.length }, gaps.map((gap) => el("p", { class: "box" }, prose(gap)))),
      unusualCard(unusualLines),
      this.changes(),
      isCompared && this.reader.card(),
      el(
        "div",
        { class: "halves" },
        el(
          "section",
          { class: "card", id: "terms" },
          el("h2", {}, "Requested training"),
          el(
            "dl",
            {},
            shown.map((name) => [el("dt", {}, parts[name][0]), el("dd", {}, this.term(name, terms[name]))]),
            el("dt", {}, "Packages"),
            el("dd", {}, packages?.length ? packages.join(", ") : faint(packages ? "it brings none" : "not known"), origins.map((origin) => el("p", { class: "why" }, origin))),
            el("dt", {}, "Signatures"),
            el("dd", {}, signatures.length ? signatures.map((text) => el("p", {}, text)) : faint("none that your keys confirm")),
          ),
          el("p", { class: "note" }, "You have only the hub's word for the purpose and the creator."),
        ),
        el("section", { class: "card", id: "leaves" }, el("h2", {}, "What can leave, in figures"), bullets(leaves.map(prose))),
      ),
      !isCompared && this.reader.card(),
      el(
        "section",
        { class: waits ? "card decision" : "card decision overtaken" },
        gone,
        waits && el("p", { class: forbidden ? "box" : "note" }, forbidden ? prose(forbidden) : terms.project ? "An approval covers only this code, in the runs that are described above." : "An approval covers only this code and these terms."),
        el("p", { class: "buttons" }, el("button", { "data-do": "reject", disabled: isClosed }, "Reject…"), el("button", { class: "main", "data-do": "approve", disabled: isClosed }, "Approve…")),
      ),
    ];
  }

  changes() {
    const { lastApproved, lastRejected, changedTerms } = this.review;
    const last = lastApproved ?? lastRejected;
    if (!last) return null;
    const rows = Object.entries(changedTerms).map(([name, values]) => [el("th", { scope: "row" }, this.review.parts[name]?.[0] ?? name), ...values.map((value) => el("td", { class: "name" }, this.term(name, value)))]);
    return el(
      "section",
      { class: "card", id: "changes" },
      el("h2", {}, `Changes since the ${lastApproved ? "approval" : "rejection"} by ${last.by || "an unknown user"}, ${words.ago(last.at)}`),
      rows.length ? list(["What", lastApproved ? "Approved" : "Rejected", "Now"], rows) : el("p", {}, "Nothing has changed. That approval has expired or is used up, or was given in another policy."),
    );
  }
}
