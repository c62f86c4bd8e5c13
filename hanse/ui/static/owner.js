// The owner's pages. #/owner lists edges, #/owner/KEY shows one, #/owner/KEY,REQUEST what a training asks for,
// and #/owner/KEY,code,DIGEST an app that the edge has.

import { ask, Refused } from "./data.js";
import { el, show } from "./dom.js";
import { CodeView } from "./owner-code.js";
import { EdgeView } from "./owner-edge.js";
import { addressOf, prose } from "./owner-parts.js";
import { ReviewView } from "./owner-review.js";

const POLL_MILLISECONDS = 2000;

/** Begin with the owner's page if the kubeconfig is that of an edge, and the address names no other page. */
export async function beginWithEdge() {
  if (location.hash) return;
  const { cluster, isFirst } = await ask("owner/edges").catch(() => ({}));
  if (isFirst && !location.hash) location.replace(addressOf(cluster));
}

/** Make the tab "Your edge" lead to the edge that this tab of the browser has shown last; without a key, to all. */
function rememberEdge(key) {
  sessionStorage.setItem("edge", key ?? "");
  document.querySelector("nav [data-page=owner]").setAttribute("href", key ? addressOf(key) : "#/owner");
}

export const restoreEdge = () => rememberEdge(sessionStorage.getItem("edge"));

export class OwnerPage {
  constructor(place, [key, request, digest]) {
    Object.assign(this, { place, keys: [] });
    place.className = "owner";
    rememberEdge(key);
    if (request === "code") this.view = new CodeView(this, key, digest ?? "");
    else this.view = request ? new ReviewView(this, key, request) : key ? new EdgeView(this, key) : new EdgeList();
    this.first = this.poll();
  }

  /** The page asks by itself. The server does not watch an edge, so a viewer needs no permission for that. */
  async poll() {
    if (!document.hidden || !this.hasAnswer) await this.reload();
    setTimeout(() => this.place.isConnected && this.poll(), POLL_MILLISECONDS);
  }

  async reload() {
    const turn = (this.turn = (this.turn ?? 0) + 1);
    try {
      const loaded = await this.view.load();
      if (turn !== this.turn) return;
      Object.assign(this, { loaded, problem: "" });
    } catch (error) {
      if (!(error instanceof Refused || error instanceof TypeError)) throw error;
      this.problem = error instanceof Refused ? error.message : "`hanse ui` does not answer.";
    }
    this.hasAnswer = true;
    this.draw();
  }

  refresh() {
    return this.first;
  }

  act(action, name) {
    this.view.act(action, name, this.loaded);
  }

  draw() {
    if (!this.place.isConnected || !this.hasAnswer) return;
    if (!this.loaded) {
      document.title = "Hanse";
      show(this.place, el("section", { class: "card failure" }, el("h1", {}, this.view.failure ?? "This edge cannot be shown"), el("p", { id: "problems" }, prose(this.problem)), el("p", {}, this.view.back?.() ?? el("a", { href: "#/owner" }, "All edges"))));
      return;
    }
    const outage = el("p", { class: "box", id: "problems", hidden: !this.problem }, this.problem && [prose(this.problem), " This page shows what was known before."]);
    show(this.place, outage, this.view.parts(this.loaded));
  }
}

class EdgeList {
  async load() {
    const listing = await ask("owner/edges");
    if (listing.cluster && !listing.simulations.length) location.replace(addressOf(listing.cluster));
    return listing;
  }

  act() {}

  parts({ cluster, simulations }) {
    document.title = "For data owners";
    const link = (key, text) => el("a", { class: "button", href: addressOf(key) }, text);
    return [
      el("div", { class: "heading" }, el("h1", {}, "For data owners"), el("p", { class: "facts" }, "See what waits for your decision, what runs beside your data, and what has left.")),
      el(
        "section",
        { class: "card" },
        el("h2", {}, "Your cluster"),
        el("p", { class: "buttons" }, cluster ? link(cluster, "Open your edge") : el("span", {}, prose("Start `hanse ui --kubeconfig FILE` with the kubeconfig of an edge."))),
      ),
      simulations.map(({ place, isLive, edges }) =>
        el(
          "section",
          { class: "card" },
          el("h2", {}, `Simulation ${place} `, el("span", { class: `state ${isLive ? "busy" : ""}` }, isLive ? "running" : "ended")),
          el("p", { class: "buttons" }, edges.map(({ key, name }) => link(key, name))),
        ),
      ),
      el("p", { class: "note" }, prose("To try an approval without a cluster, run `hanse simulate --as-owner zurich`.")),
    ];
  }
}
