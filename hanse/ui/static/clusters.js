// The clusters of a hub or a simulation: connected or when last seen, their datasets, trainings and certificates.

import { ask } from "./data.js";
import { el, list, show } from "./dom.js";
import * as words from "./words.js";

const SOON_DAYS = 2;

export class ClustersPage {
  constructor(place) {
    Object.assign(this, { place, keys: [] });
  }

  async refresh() {
    this.listing = await ask("clusters");
    this.draw();
  }

  act() {}

  draw() {
    document.title = "Clusters";
    const { groups, notes } = this.listing;
    show(
      this.place,
      el("div", { class: "heading" }, el("h1", {}, "Clusters")),
      ...notes.map((note) => el("p", { class: "note box" }, note)),
      ...groups.map((group) => this.group(group)),
      !groups.length && el("section", { class: "card" }, el("p", {}, "No cluster is known. The clusters of a simulation appear here while it runs.")),
    );
  }

  group({ title, note, isLive, clusters }) {
    return el(
      "section",
      { class: "card" },
      el("h2", {}, title),
      note && el("p", { class: "note box" }, note),
      !isLive && el("p", { class: "note" }, "This simulation has ended. The table shows its last state."),
      clusters.length || note ? null : el("p", { class: "note" }, "No cluster has joined yet."),
      clusters.length > 0 &&
        list(["Cluster", "Connection", "Datasets", "What leaves", "Takes part in", "Certificate"], clusters.map((cluster) => this.row(cluster, isLive))),
    );
  }

  rules(datasets) {
    return datasets.flatMap(({ name, rules }) => {
      const prefix = datasets.length > 1 ? `${name}: ` : "";
      return rules.length ? rules.map((rule) => el("p", {}, prefix, rule)) : el("p", { class: "why" }, prefix, "No rule is published.");
    });
  }

  row(cluster, isLive) {
    const seen = cluster.lastSeenAt ?? cluster.since;
    const labels = Object.entries(cluster.labels).map(([name, value]) => `${name}=${value}`).join(", ");
    const expires = cluster.certificateExpiresAt;
    const isSoon = expires && (new Date(expires) - Date.now()) / 86_400_000 < SOON_DAYS;
    const word = cluster.connected ? (isLive ? "connected" : "was connected") : cluster.joinedAt ? "not connected" : "never connected";
    return [
      el("th", { scope: "row" }, cluster.name, el("p", { class: "why" }, labels)),
      el(
        "td",
        { class: cluster.connected ? "" : "prose" },
        el("span", { class: `state ${cluster.connected ? (isLive ? "good" : "idle") : "bad"}` }, word),
        cluster.acceptance !== "Accepted" && el("span", { class: "flag late" }, cluster.acceptance === "Pending" ? "not approved yet" : "expelled"),
        !cluster.connected && el("p", { class: "why" }, seen ? `Last seen ${words.ago(seen)}. ` : "", cluster.message),
      ),
      el("td", { class: "name" }, ...cluster.datasets.map((dataset) => el("p", {}, dataset.name, dataset.examples ? el("span", { class: "why examples" }, ` ${words.count(dataset.examples, "example")}`) : null)), !cluster.datasets.length && "none"),
      el("td", { class: "rules" }, ...this.rules(cluster.datasets), !cluster.datasets.length && "nothing"),
      el("td", { class: "name" }, ...cluster.trainings.map((name) => el("p", {}, name)), !cluster.trainings.length && "nothing"),
      el("td", { title: words.exactly(expires) }, expires ? `expires ${words.ago(expires)}` : "–", isSoon && isLive && el("p", { class: "why" }, "The agent renews it by itself.")),
    ];
  }
}
