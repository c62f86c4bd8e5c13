// The runs of a sweep in the list of trainings. The server ranks them: see hanse/ui/sweeps.py.

import * as words from "./words.js";

/** Return {sweep, group, whyNotRanked} by the key of each run of these sweeps. */
export const indexRanks = (sweeps) => new Map(sweeps.flatMap((sweep) => sweep.groups.flatMap((group) => group.runs.map((key) => [key, { sweep, group, whyNotRanked: sweep.incomparable[key] }]))));

/** Return the trainings in their order, but with all runs of a sweep at the place of its first, as they are ranked. */
export function grouped(trainings, ranks) {
  const byKey = new Map(trainings.map((training) => [training.key, training]));
  const keys = new Set(trainings.flatMap(({ key }) => ranks.get(key)?.sweep.groups.flatMap(({ runs }) => runs) ?? key));
  return [...keys].map((key) => byKey.get(key)).filter(Boolean);
}

/** A group's mean, with the standard deviation if several seeds count. */
export const formatMean = ({ mean, deviation }) => words.value(mean) + (deviation === null ? "" : ` ± ${words.value(deviation)}`);
