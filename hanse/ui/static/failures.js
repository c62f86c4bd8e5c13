// What went wrong in a training: one card for each cause, with its edges, rounds, the line to correct and the next step.

import { el } from "./dom.js";

/** Return the cards of all causes. `logButton(cluster)` opens a log; without a cluster, the aggregator's. */
export function failureCards({ failures, appDirectory }, logButton) {
  const cards = failures.map((failure) => card(failure, appDirectory, logButton));
  return el("div", { id: "failures", hidden: !cards.length }, cards);
}

function card(failure, appDirectory, logButton) {
  const { title, location, details, clusters, consequence, hasPassed, nextStep } = failure;
  return el(
    "section",
    { class: hasPassed ? "card failure passed" : "card failure" },
    el("h2", {}, title),
    error(failure),
    Boolean(location && appDirectory) && el("p", { class: "note" }, "The app is in ", el("code", {}, appDirectory)),
    Boolean(nextStep) && el("p", { class: "step" }, el("b", {}, "Next step: "), nextStep.split("`").map((piece, index) => (index % 2 ? el("code", {}, piece) : piece))),
    details && el("details", {}, el("summary", {}, details.startsWith("  ") ? "Traceback" : "Details"), el("pre", { tabindex: 0 }, details)),
    consequence && el("details", {}, el("summary", {}, "After that, the ServerApp failed too"), el("pre", { tabindex: 0 }, consequence)),
    logButton(clusters[0]),
  );
}

function error({ errors, frames, location }) {
  const calls = frames.length ? frames.toReversed() : location ? [{ location }] : [];
  return [errors.map((text) => el("p", { class: "error" }, text)), calls.length > 0 && el("ol", { class: "calls" }, calls.map(call))];
}

const call = ({ location, code }, depth) =>
  el("li", {}, el("span", { class: "note" }, depth ? "called from " : "in "), el("b", {}, location), code && el("code", {}, code));
