// The browser's time zone, and times in it as all exports write them.

export const zone = () => Intl.DateTimeFormat().resolvedOptions().timeZone;

/** @param {number} seconds */
export function localTime(seconds) {
  const offset = 60 * new Date(1000 * seconds).getTimezoneOffset();
  return new Date(1000 * (seconds - offset)).toISOString().slice(0, 19).replace("T", " ");
}
