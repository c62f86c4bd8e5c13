// The vertical axis of a picture: which lines decide its range, and where its ticks are.

const OUTLIER = 100;
const DIVERGED = 3;

const largest = (values) => values.reduce((most, value) => Math.max(most, Math.abs(value ?? 0)), 0);

/** Return the lines that would flatten the others: those of diverged runs, and those far above the usual size. */
export function outliers(lines) {
  const sized = lines.map((line) => ({ line, size: largest(line.values) })).filter(({ size }) => size > 0);
  const sound = sized.filter(({ line }) => !line.hasDiverged).map(({ size }) => size).sort((left, right) => left - right);
  if (!sound.length) return [];
  const usual = sound[Math.floor((sound.length - 1) / 2)];
  const highest = sound.findLast((size) => size <= OUTLIER * usual);
  return sized.filter(({ line, size }) => size > (line.hasDiverged ? DIVERGED : 1) * highest).map(({ line }) => line);
}

/** Converts values to positions and back. uPlot draws no axis for very large numbers, so positions stay small. */
export class Scale {
  constructor(lines, isLogarithmic) {
    const size = Math.max(...lines.map((line) => largest(line.values)), 0);
    this.isLogarithmic = isLogarithmic;
    this.unit = size > 1e6 || (size > 0 && size < 1e-3) ? 10 ** Math.max(Math.floor(Math.log10(size)), -300) : 1;
  }

  position(value) {
    if (value === null || value === undefined) return null;
    if (this.isLogarithmic) return value > 0 ? Math.log10(value) : null;
    return value / this.unit;
  }

  value(position) {
    return this.isLogarithmic ? 10 ** position : position * this.unit;
  }

  /** The positions of the lowest and the highest end, with some space. */
  range(low, high) {
    if (low > high) return [0, 1];
    const space = (high - low || Math.abs(high) || 1) * 0.06;
    return [low >= 0 && !this.isLogarithmic ? Math.max(low - space, 0) : low - space, high + space];
  }

  /** The positions of round values between two positions. */
  ticks(low, high) {
    if (!this.isLogarithmic) return evenly(low, high);
    if (high - low >= 3) return evenly(low, high).filter(Number.isInteger);
    if (high - low < 1) return evenly(10 ** low, 10 ** high).map(Math.log10);
    return [0, 1, 2, 3].flatMap((decade) => [1, 2, 5].map((digit) => Math.floor(low) + decade + Math.log10(digit))).filter((tick) => tick >= low && tick <= high);
  }
}

function evenly(low, high) {
  const power = 10 ** Math.floor(Math.log10((high - low) / 7));
  const step = power * [1, 2, 5, 10].find((digit) => (high - low) / (power * digit) <= 7.001);
  const first = Math.ceil(low / step);
  return Array.from({ length: Math.max(Math.floor(high / step) - first + 1, 0) }, (unused, index) => (first + index) * step);
}
