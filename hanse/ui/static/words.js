// Numbers, times and reasons as people read them.

const PHASES = { Train: " in training", ServerEvaluate: " on the hub", Query: " in queries" };

export const SECONDS = "seconds";
export const BYTES = "bytes";
export const DRIFT = "drift";

/** The name of a series for people: `Evaluate/accuracy` is accuracy, `Train/loss` is loss in training. */
export function seriesName(series) {
  if (series === SECONDS) return "time per round";
  if (series === BYTES) return "bytes per round";
  if (series === DRIFT) return "drift between clusters";
  const cut = series.indexOf("/");
  return series.slice(cut + 1) + (PHASES[series.slice(0, cut)] ?? "");
}

/** Whether a metric is that of a class, such as `recall_3` or `recall/cat`. */
export const isOfClass = (series) => /[-_./ ]\d+(?![a-z\d])|\/(?!(val|test|eval|train)\/).*\//i.test(series);

/** 1 if a higher value of a series is better, -1 if a lower one is, 0 if that is unknown. The server decides. */
export function signOf(series, directions) {
  if (series === DRIFT) return -1;
  const direction = directions[series];
  return !direction || direction.source === "Guess" ? 0 : direction.mode === "Max" ? 1 : -1;
}

export function value(number, series = "") {
  if (number === null || number === undefined) return "–";
  if (series === BYTES) return bytes(number);
  if (series === SECONDS) return duration(number);
  const size = Math.abs(number); // from here as `number` in federation/api/sentences.py
  if (size >= 1e6 || (size < 1e-3 && size > 0)) return number.toExponential(2).replace(/e([+-])(\d)$/, (whole, sign, digit) => `e${sign}0${digit}`);
  const decimals = size > 0 && size < 0.01 ? 5 : size < 10 ? 3 : size < 100 ? 2 : size < 1000 ? 1 : 0;
  // Python rounds a tie such as 0.8125 to the even digit, and toFixed rounds it up.
  const tie = number.toFixed(decimals + 40).match(/^(.*[02468])\.?50{39}$/);
  return tie ? tie[1] : number.toFixed(decimals);
}

export function change(from, to, series) {
  if (from === null || to === null || from === undefined || to === undefined) return "";
  const difference = to - from;
  if (value(Math.abs(difference), series) === value(0, series)) return "no change";
  return `${difference >= 0 ? "+" : "−"}${value(Math.abs(difference), series)}`;
}

export function bytes(number) {
  for (const unit of ["B", "kB", "MB", "GB"]) {
    if (number < 1000 || unit === "GB") return `${unit === "B" ? Math.round(number) : number.toFixed(1)} ${unit}`;
    number /= 1000;
  }
}

export function duration(seconds) {
  if (seconds < 0.0995) return `${Math.round(seconds * 1000)} ms`;
  if (seconds < 10) return `${seconds.toFixed(1)} s`;
  if (seconds < 120) return `${Math.round(seconds)} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  if (seconds < 172800) return `${Math.round(seconds / 3600)} h`;
  return `${Math.round(seconds / 86400)} days`;
}

/** A short time, to a tenth of a millisecond. */
export function latency(seconds) {
  if (seconds === null || seconds === undefined) return "–";
  return seconds < 0.0095 ? `${(seconds * 1000).toFixed(1)} ms` : duration(seconds);
}

/** The time since a moment, or until one: 5 min ago, in 6 days. */
export function ago(moment) {
  if (!moment) return "–";
  const seconds = (Date.now() - new Date(moment)) / 1000;
  if (Math.abs(seconds) < 2) return "now";
  const span = duration(Math.max(Math.round(Math.abs(seconds)), 1)).replace(".0", "");
  return seconds > 0 ? `${span} ago` : `in ${span}`;
}

export const exactly = (moment) => (moment ? new Date(moment).toLocaleString() : "");
export const count = (number, singular, plural = `${singular}s`) => `${number.toLocaleString("en")} ${number === 1 ? singular : plural}`;

/** CamelCase reasons as words: EnoughReported becomes enough reported. */
export const spaced = (reason) => reason.replace(/(?!^)([A-Z])/g, " $1").toLowerCase();

/** How a cluster's part of a round went: a class for its colour, and words. */
export function outcome(reason) {
  if (reason === "Reported" || reason === "MetricMissing") return { kind: "counted", text: "counted" };
  if (reason === "") return { kind: "awaited", text: "awaited" };
  if (reason === "DeadlineExceeded") return { kind: "late", text: "late: after the deadline" };
  if (reason === "EnoughReported") return { kind: "late", text: "late: enough others had reported" };
  if (reason === "ClientAppFailed") return { kind: "refused", text: "app failed" };
  if (reason === "ReplyStopped") return { kind: "refused", text: "stopped at its edge" };
  if (reason === "UpdateRefused") return { kind: "refused", text: "update refused" };
  return { kind: "refused", text: spaced(reason) };
}

/** The phase for people. It tells a run whose loss has grown without bounds, or whose evaluations have all failed, from the others. */
export function phaseOf({ phase, divergence, hasRunAllRounds, unevaluated }) {
  if (divergence && hasRunAllRounds) return "Diverged";
  if (phase !== "Completed") return phase;
  return unevaluated ? "NotEvaluated" : phase;
}

/** A class for the colour of a state of a training or of a cluster in it. */
export function tone(state) {
  if (["Completed", "Reported", "Ready"].includes(state)) return "good";
  if (["Running", "Training", "Preparing", "Selected", "Starting", "Reconciling"].includes(state)) return "busy";
  if (["Failed", "Refused", "TimedOut", "Lost", "Stalled"].includes(state)) return "bad";
  if (["Waiting", "Interrupted", "Left", "Diverged", "NotEvaluated"].includes(state)) return "warn";
  return "idle";
}

/** What to say about the privacy noise of a series; undefined if it has none. The hub's own evaluation is exact. */
export function noise(training, series, hasNoise = training.hasNoise) {
  if (!hasNoise || series.startsWith("ServerEvaluate/")) return undefined;
  return training.noise[series] ?? "Edges have added privacy noise to this figure.";
}
