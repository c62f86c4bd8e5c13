// Asks the server for data, follows its stream of changes, and keeps the series of a training.

export class Refused extends Error {
  constructor(status, text) {
    super(text);
    this.status = status;
  }
}

// The pass comes once, in the address. Unlike a cookie, localStorage belongs to this port alone.
const newPass = new URLSearchParams(location.search).get("pass");
if (newPass) {
  localStorage.setItem("pass", newPass);
  history.replaceState(null, "", `/${location.hash}`);
}

/** Return the address of data. Keys with several values are repeated. */
export function apiAddress(name, query = {}) {
  const words = new URLSearchParams();
  for (const [key, value] of Object.entries(query)) for (const item of [value].flat()) words.append(key, item);
  words.append("pass", localStorage.getItem("pass") ?? "");
  return `/api/${name}?${words}`;
}

/** Return the server's JSON. Throws Refused with one sentence. */
export async function ask(name, query = {}, request = {}) {
  const answer = await fetch(apiAddress(name, query), request);
  const body = await answer.json();
  if (!answer.ok) throw new Refused(answer.status, body.error ?? `the server answered ${answer.status}`);
  return body;
}

/** Change something. With the page's referrer policy, some browsers would send the origin `null`. */
export const send = (name, query, content) =>
  ask(name, query, { method: "POST", referrerPolicy: "same-origin", headers: { "Content-Type": "application/json" }, body: JSON.stringify(content) });

/**
 * Follow changes of everything, and of some trainings. A hidden page closes its stream: browsers allow six.
 * `linked` gets "linked", "lost", or "refused" if a server answers that does not know this browser.
 */
export class Changes {
  constructor(happened, linked) {
    this.happened = happened;
    this.linked = linked;
    this.keys = [];
    document.addEventListener("visibilitychange", () => this.follow(this.keys));
  }

  follow(keys) {
    this.keys = keys;
    this.source?.close();
    clearTimeout(this.again);
    if (document.hidden) return;
    this.source = new EventSource(apiAddress("changes", { key: keys }));
    this.source.onmessage = () => {
      this.linked("linked");
      this.happened();
    };
    const { source } = this;
    source.onerror = async () => {
      if (source.readyState !== EventSource.CLOSED) return this.linked("lost");
      // After an answer that is no stream, the browser gives up. Opening the new address in another tab lets this one in too.
      const refusal = await ask("access").catch((error) => error);
      if (source !== this.source) return;
      this.linked(refusal.status === 401 ? "refused" : "lost");
      this.again = setTimeout(() => this.follow(this.keys), 1000);
    };
  }
}

/** The numbers of one series of a training: `all` and each cluster have one value for each entry of `rounds`. */
export class Series {
  constructor(key, name) {
    this.key = key;
    this.name = name;
    this.version = 0;
    this.generation = undefined;
    this.rounds = [];
    this.all = [];
    this.clusters = {};
    this.changes = null;
  }

  /** Get the rounds that have changed. Return whether there are any. */
  async update() {
    const more = await this.changed("series", { name: this.name });
    this.merge(more);
    this.changes = more.changes;
    return more.rounds.length > 0;
  }

  /** Ask for the rounds that have changed; for all of them if some were removed, as after a restart. */
  async changed(resource, query) {
    const more = await ask(resource, { key: this.key, after: this.version, ...query });
    const isKnown = this.generation === undefined || this.generation === more.generation;
    if (!isKnown) Object.assign(this, new Series(this.key, this.name));
    this.version = more.version;
    this.generation = more.generation;
    return isKnown ? more : ask(resource, { key: this.key, after: 0, ...query });
  }

  merge(more) {
    const rows = places(this.rounds, more.rounds);
    put(this.all, rows, more.all);
    for (const [name, values] of Object.entries(more.clusters)) put((this.clusters[name] ??= []), rows, values);
    for (const values of [this.all, ...Object.values(this.clusters)]) pad(values, this.rounds.length, null);
    if (inOrder(this.rounds)) return;
    const order = this.rounds.map((_, row) => row).sort((left, right) => this.rounds[left] - this.rounds[right]);
    this.all = order.map((row) => this.all[row]);
    for (const name of Object.keys(this.clusters)) {
      this.clusters[name] = order.map((row) => this.clusters[name][row]);
    }
    this.rounds = order.map((row) => this.rounds[row]);
  }
}

/** How each cluster's part of each round went: `of(cluster, row)` is a reason, or undefined if it had no part. */
export class Outcomes extends Series {
  async update() {
    const more = await this.changed("outcomes", {});
    this.meaning = more.meaning;
    const clusters = Object.entries(more.clusters).map(([name, letters]) => [name, [...letters]]);
    this.merge({ rounds: more.rounds, all: [], clusters: Object.fromEntries(clusters) });
    return more.rounds.length > 0;
  }

  of(cluster, row) {
    return this.meaning[this.clusters[cluster]?.[row]];
  }
}

/** Return where the new rounds are among the known ones, and add those that are missing. */
function places(rounds, added) {
  if (!rounds.length || added[0] > rounds.at(-1)) {
    const first = rounds.length;
    for (const round of added) rounds.push(round);
    return added.map((_, index) => first + index);
  }
  const rowOf = new Map(rounds.map((round, row) => [round, row]));
  return added.map((round) => rowOf.get(round) ?? rounds.push(round) - 1);
}

function put(column, rows, values) {
  rows.forEach((row, index) => {
    pad(column, row, null);
    column[row] = values[index] ?? null;
  });
}

function pad(column, length, filler) {
  while (column.length < length) column.push(filler);
}

const inOrder = (numbers) => numbers.every((number, row) => row === 0 || numbers[row - 1] < number);
