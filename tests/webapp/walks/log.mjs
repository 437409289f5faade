// The steps of a walk, which a failure prints.
import { now } from "./clock.mjs";

export const steps = [];
export const note = text => steps.push(`${(now / 1000).toFixed(2).padStart(7)} s  ${text}`);
export const short = hash => hash.slice(0, 8);
