// What the owner's pages share: addresses, sentences, and the dialog that confirms a decision.

import { apiAddress, send } from "./data.js";
import { el } from "./dom.js";

export const addressOf = (...keys) => `#/owner/${keys.map(encodeURIComponent).join(",")}`;
export const download = (name, query, text) => el("a", { class: "button", href: apiAddress(`owner/${name}`, query), download: true }, text);
export const bullets = (sentences) => el("ul", { class: "sentences" }, sentences.map((sentence) => el("li", {}, sentence)));
export const faint = (text) => el("span", { class: "why" }, text);
export const USES = { Training: "train on", Evaluation: "evaluate its model on", Service: "let its model answer requests for" };

/** One of Hanse's own sentences, with a capital letter, and with what is between backticks as code. */
export function prose(text) {
  const sentence = (text ?? "").replace(/^[a-z]+ /, (word) => word[0].toUpperCase() + word.slice(1));
  return sentence.split("`").map((piece, index) => (index % 2 ? el("code", {}, piece) : piece));
}

/**
 * Ask once more, and send a decision. The dialog is outside the page, so nothing changes its subject while it is open.
 * fields: a function that returns what to send. done: called after a success.
 */
export function confirm({ key, action, title, content, button, isHarsh, fields, done }) {
  const problem = el("p", { class: "error", role: "alert" });
  const [yes, no] = [el("button", { class: isHarsh ? "main harsh" : "main" }, button), el("button", {}, "Cancel")];
  const dialog = el("dialog", { class: "owner", "aria-label": title }, el("h2", {}, title), content, problem, el("p", { class: "buttons" }, no, yes));
  yes.addEventListener("click", async () => {
    yes.disabled = true;
    try {
      await send(`owner/${action}`, { key }, fields());
      dialog.close();
      done();
    } catch (error) {
      problem.replaceChildren(...prose(error.status ? error.message : "`hanse ui` does not answer. Check on the page whether the decision was stored."));
      yes.disabled = false;
    }
  });
  no.addEventListener("click", () => dialog.close());
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}
