// JSON values in the browser's local storage. Tabs cannot lock it, so each record that matters has a key of its own.
import { t } from "./texts.js";

const PREFIX = "raclette/1/";

/** Return the value, or null if it is missing or damaged, or if storage is disabled. */
export function load(key) {
  try {
    return JSON.parse(localStorage.getItem(PREFIX + key));
  } catch {
    return null;
  }
}

/** Store a value. Throws if the browser refuses. */
export function save(key, value) {
  try {
    localStorage.setItem(PREFIX + key, JSON.stringify(value));
  } catch {
    throw new Error(t("This browser's storage is full or disabled. Allow this site to store data, then try again."));
  }
}

/** Store a value whose loss does no harm. Return whether the browser has accepted it. */
export function trySave(key, value) {
  try {
    save(key, value);
    return true;
  } catch {
    return false;
  }
}

export function remove(key) {
  try {
    localStorage.removeItem(PREFIX + key);
  } catch {
    // Disabled storage has nothing to remove.
  }
}

/** Return the keys that begin with `start`, sorted. */
export function keys(start) {
  try {
    return Object.keys(localStorage).filter(key => key.startsWith(PREFIX + start)).map(key => key.slice(PREFIX.length)).sort();
  } catch {
    return [];
  }
}
