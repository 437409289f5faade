// The last acts of an election, which several trustees may attempt at once.
import { carryOut } from "../lib/attempts.js";
import { rest } from "../lib/slices.js";
import * as actions from "./actions.js";
import { findCounts, plainPoints, sumOf } from "./belenios/tally.js";
import { ask, askAt, LATEST } from "./chain.js";
import { submitAttempt } from "./sending.js";

/** @import {Key} from "../lib/outbox.js" */

/**
 * Submit an action that may fail because another trustee has published the result meanwhile.
 * @param {import("../lib/attempts.js").Attempt} attempt
 * @param {Key} key
 * @param {string} name
 * @param {ReturnType<import("./sending.js").Make>} action
 */
export async function submitUnlessCounted(attempt, key, name, action) {
  try {
    await submitAttempt(attempt, key, () => action);
  } catch (error) {
    if ((await ask(LATEST, "election", name)).phase !== "counted") throw error;
    attempt.dropNote();
  }
}

/**
 * Compute the counts from the trustees' decryptions, and publish them. The validators check them.
 * @param {Key} key
 * @param {{id: string, height: number, threshold: number, trustees: unknown[], voted_weight: number}} status
 * @param {{isAutomatic?: boolean}} how A trustee's page publishes without a confirmation.
 */
export function publish(key, status, { isAutomatic } = {}) {
  const { threshold, trustees, id } = status;
  return carryOut(isAutomatic ? null : { from: key.address, kind: "result", election: id }, async attempt => {
    const tally = await askAt(status, "tally");
    const points = plainPoints(sumOf(tally), tally.decryptions.slice(0, threshold), threshold < trustees.length);
    await submitUnlessCounted(
      attempt,
      key,
      id,
      actions.publish(id, await findCounts(points, status.voted_weight, rest)),
    );
  });
}
