// The metrics and settings of trainings as columns, by which the list is sorted and filtered.

import * as words from "./words.js";

const USUAL_METRICS = 3;
const USUAL_SETTINGS = 6;
const PREFIXES = { Evaluate: "", Train: "train.", ServerEvaluate: "hub." };
const TERM = /("[^"]*"|[^\s<>=!"]+)(?:\s*(<=|>=|!=|==?|<|>)\s*("[^"]*"|\S*))?/g;
const SIGNS = { "<": [-1], "<=": [-1, 0], "=": [0], "==": [0], "!=": [-1, 1], ">=": [0, 1], ">": [1] };

const unique = (values) => [...new Set(values)];
export const isMissing = (value) => value === undefined || value === null;

/** Return [{id, label, of(training), isMetric, isUsual}]. The usual ones are main metrics, and settings that differ. */
export function columnsOf(trainings) {
  const leading = unique(trainings.flatMap((training) => training.leadingMetrics.slice(0, 1)));
  const usual = unique([...leading, ...trainings.flatMap((training) => training.leadingMetrics)]).slice(0, Math.max(USUAL_METRICS, leading.length));
  const metrics = unique([...usual, ...trainings.flatMap((training) => Object.keys(training.metrics))]).map((id) => ({
    id,
    label: id.replace(/^(\w+)\//, (whole, phase) => PREFIXES[phase] ?? whole),
    of: (training) => training.metrics[id],
    isMetric: true,
    isUsual: usual.includes(id),
  }));
  const paths = unique(trainings.flatMap((training) => Object.keys(training.settings))).sort();
  const described = trainings.filter((training) => Object.keys(training.settings).length);
  const values = (path) => unique(described.map((training) => training.settings[path]));
  // A setting that some trainings lack says less than one with several values.
  const differing = unique([...paths.filter((path) => values(path).filter(Boolean).length > 1), ...paths.filter((path) => values(path).length > 1)]);
  const settings = unique([...differing, ...paths]).map((id, place) => ({
    id,
    label: id.replace(/^app\.runConfig\./, ""),
    of: (training) => training.settings[id],
    isUsual: place < Math.min(differing.length, USUAL_SETTINGS),
  }));
  return [...metrics, ...settings];
}

/** Return -1, 0 or 1. Settings are text, and 1e-3 is less than 0.01. */
export function order(left, right) {
  const areNumbers = [left, right].every((value) => value !== "" && Number.isFinite(Number(value)));
  return Math.sign(areNumbers ? left - right : String(left).localeCompare(String(right), "en", { numeric: true, sensitivity: "accent" }));
}

/** Read a filter such as `accuracy > 0.8 tag=paper zurich`. Return its test, the columns that it names, and unknown names. */
export function parseFilter(text, columns) {
  const [named, unknown] = [[], []];
  const tests = [...text.matchAll(TERM)].map((match) => {
    const [name, operator, wanted] = match.slice(1).map((part) => part?.replace(/^"(.*)"$/, "$1").toLowerCase());
    if (!operator) return (training) => [training.name, training.place, training.phase, words.phaseOf(training), ...Object.values(training.notes ?? {})].join(" ").toLowerCase().includes(name);
    if (!match[3]) return () => true; // it is still being typed
    if (name === "tag") return (training) => (training.notes?.tags ?? []).some((tag) => tag.toLowerCase() === wanted) !== (operator === "!=");
    const column = columns.find(({ id, label }) => [id, label].some((candidate) => candidate.toLowerCase() === name));
    if (column) named.push(column);
    else unknown.push(name);
    return (training) => {
      const value = column?.of(training);
      if (isMissing(value)) return Boolean(column) && operator === "!=";
      const isAsShown = column.isMetric && operator.startsWith("=") && words.value(value) === wanted;
      return isAsShown || SIGNS[operator].includes(order(value, wanted));
    };
  });
  return { matches: (training) => tests.every((test) => test(training)), named, unknown };
}
