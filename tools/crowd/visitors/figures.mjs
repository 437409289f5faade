// The figures of a run, which all visitors share. Times are in seconds.
export const figures = {
  dead_pages: 0,
  gets: 0,
  posts: 0,
  megabytes: 0,
  refusals: 0,
  refusals_by_cause: {},
  calls: {},
  warnings: {},
  problems: {},
};
export const times = { load: [], shown: [] };
export const acknowledged = new Set();

export const now = () => performance.now() / 1000;

export function count(counts, key) {
  counts[key] = (counts[key] ?? 0) + 1;
}

/** Count an exception of a page's script, with the place where it was thrown. */
export function noteError(error) {
  count(
    figures.problems,
    String(error?.stack ?? error)
      .split("\n", 2)
      .join(""),
  );
}

/** Return the time within which a share of `total` attempts have ended; null if fewer have ended. */
export function percentile(durations, total, share) {
  return durations.toSorted((a, b) => a - b)[Math.ceil(share * total) - 1] ?? null;
}
