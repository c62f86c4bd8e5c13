// The runs of a sweep in the list of trainings. They have the tag that hanse/simulation/sweeps.py has given them.

import * as words from "./words.js";

export const sweepOf = (training) => training.notes?.tags.find((tag) => /^sweep-[0-9a-f]{6}$/.test(tag)) ?? "";

/** Return each sweep by its tag as {runs, metric, best}, the best run first. It has no best run if the metric's direction is unknown. */
export function sweepsOf(trainings) {
  const sweeps = new Map();
  for (const tag of new Set(trainings.map(sweepOf).filter(Boolean))) {
    const runs = trainings.filter((training) => sweepOf(training) === tag);
    const measured = runs.find((run) => run.leadingMetrics.length);
    const metric = measured?.leadingMetrics[0];
    const sign = metric ? words.signOf(metric, measured.directions) : 0;
    const canWin = (run) => run.canBeBest && metric in run.metrics;
    runs.sort((left, right) => canWin(right) - canWin(left) || (canWin(left) && sign * (right.metrics[metric] - left.metrics[metric])) || (left.createdAt ?? "").localeCompare(right.createdAt ?? "") || left.key.localeCompare(right.key));
    sweeps.set(tag, { runs, metric, best: sign && runs.length > 1 && canWin(runs[0]) ? runs[0] : null });
  }
  return sweeps;
}

/** Return the trainings in their order, but with all runs of a sweep at the place of its first. */
export const grouped = (trainings, sweeps) => [...new Set(trainings.flatMap((training) => sweeps.get(sweepOf(training))?.runs.filter((run) => trainings.includes(run)) ?? training))];
