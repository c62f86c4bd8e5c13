// The metrics and settings of trainings as columns, by which the list is sorted and filtered.

const USUAL_METRICS = 3;
const USUAL_SETTINGS = 6;
const PREFIXES = { Evaluate: "", Train: "train.", ServerEvaluate: "hub." };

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
