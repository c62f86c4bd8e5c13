// Chooses the page by the address, and keeps it current.

import { ClustersPage } from "./clusters.js";
import { ComparePage } from "./compare.js";
import { Changes, Refused } from "./data.js";
import { el, show } from "./dom.js";
import { beginWithEdge, OwnerPage, restoreEdge } from "./owner.js";
import { ServicesPage } from "./services.js";
import { SweepPage } from "./sweep.js";
import { TrainingPage } from "./training.js";
import { TrainingsPage } from "./trainings.js";

const PAGES = { training: TrainingPage, compare: ComparePage, sweep: SweepPage, clusters: ClustersPage, services: ServicesPage, owner: OwnerPage };
const SILENT_MILLISECONDS = 1500;
const AGES_MILLISECONDS = 10_000;

const main = document.getElementById("main");
const link = document.getElementById("link");
const announced = document.getElementById("announced");
let page;
let busy = false;
let again = false;
let silence;
let linkState;

const changes = new Changes(refresh, (state) => {
  if (state === linkState) return;
  linkState = state;
  clearTimeout(silence);
  if (state === "linked") show(link);
  else if (state === "refused") show(link, "This page's address is no longer valid. Open the new address that hanse ui has printed.");
  // a short interruption is no news
  else silence = setTimeout(() => show(link, "No connection to hanse ui. If you have restarted it, open the new address that it has printed."), SILENT_MILLISECONDS);
});

/** Update the page. Changes that come meanwhile are read afterwards, all at once. */
async function refresh() {
  again = true;
  if (busy) return;
  busy = true;
  try {
    while (again) {
      again = false;
      await update(page);
    }
  } finally {
    busy = false;
  }
}

async function update(current) {
  try {
    await current.refresh();
    if (current === page) tell();
  } catch (error) {
    if (error instanceof Refused) {
      if (current === page) refused(error);
    } else if (!(error instanceof TypeError && /fetch|network/i.test(error.message))) throw error;
    // else the server is gone, which the stream notices too
  }
}

function refused(error) {
  document.title = "Hanse";
  // the page itself stays, and draws itself again when its training appears
  show(page.place, el("section", { class: "card" }, el("h1", {}, error.status === 401 ? "Open the address from the terminal" : "Not found"), el("p", {}, error.message), error.status !== 401 && el("p", {}, el("a", { href: "#/" }, "All trainings"))));
}

/** Tell screen readers of a new phase or problem, but not of every round. */
function tell() {
  const announcement = [document.title, document.getElementById("problems")?.textContent].filter(Boolean).join(". ");
  if (announced.textContent !== announcement) announced.textContent = announcement;
}

/** A link may be cut in the middle of an escape. Its key then matches nothing, which each page reports. */
function decode(key) {
  try {
    return decodeURIComponent(key);
  } catch {
    return key;
  }
}

function open() {
  const [, name = "", keys = ""] = location.hash.split("/");
  const Page = Object.hasOwn(PAGES, name) ? PAGES[name] : TrainingsPage;
  const place = el("div", {});
  main.replaceChildren(place);
  page = new Page(place, keys.split(",").filter(Boolean).map(decode));
  for (const tab of document.querySelectorAll("nav a")) {
    const isThis = tab.dataset.page === (["clusters", "services", "owner"].includes(name) ? name : "trainings");
    if (isThis) tab.setAttribute("aria-current", "page");
    else tab.removeAttribute("aria-current");
  }
  changes.follow(page.keys);
  refresh();
}

// The address after # chooses the page, so this link must not change it.
document.querySelector(".skip").addEventListener("click", (event) => {
  event.preventDefault();
  main.focus();
});
main.addEventListener("click", (event) => {
  const pressed = event.target.closest("[data-do]");
  if (pressed) page.act(pressed.dataset.do, pressed.dataset.name);
});
main.addEventListener("toggle", () => page.draw?.(), true); // <details> with content that is made when it opens
addEventListener("hashchange", () => {
  open();
  main.focus();
});
setInterval(() => !document.hidden && page.listing !== undefined && page.draw(), AGES_MILLISECONDS);
restoreEdge();
open();
beginWithEdge();
