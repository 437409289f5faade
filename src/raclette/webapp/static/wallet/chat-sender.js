// The sending of a conversation's messages, which have no preview and so are signed after their confirmation.
import { sha256 } from "@noble/hashes/sha2.js";
import { carryOut } from "../lib/attempts.js";
import { concat, toHex, utf8 } from "../lib/bytes.js";
import { proceed, sheet } from "../lib/components.js";
import { consentAt, isCurrent } from "../lib/consent.js";
import { privately } from "../lib/dom.js";
import { t } from "../lib/texts.js";
import { findRecipient } from "./contacts.js";
import { preparePayment, reviewPayment } from "./pay.js";
import { notify, session, submit } from "./session.js";

/** @typedef {() => boolean} IsShown Whether the conversation is still open. */

const TOO_OLD = t("This message has waited for more than five minutes. Send it again if you still want to.");

/**
 * Return a value by which a repeated message is recognised. Without the key, it reveals nothing of the text.
 * @type {(peer: string, text: string) => string}
 */
const tagOf = (peer, text) => toHex(sha256(concat(utf8(`raclette/unsent|${peer}|${text}`), session.key.secret)));

/**
 * Return a function that sends a text to `peer`. Its result ends when the message is signed.
 * @param {string} peer
 * @returns {(text: string, isShown: IsShown) => Promise<void>}
 */
export function chatSender(peer) {
  /** @type {Promise<unknown> | undefined} */
  let delivery;

  /** @type {(attempt: import("../lib/attempts.js").Attempt, text: string, isShown: IsShown) => Promise<void>} */
  async function send(attempt, text, isShown) {
    const typedAt = consentAt(0);
    await delivery; // an account sends one transaction at a time
    if (!isCurrent(typedAt, 0)) throw new Error(TOO_OLD);
    const recipient = await findRecipient(peer);
    if (recipient.former) {
      proceed(isShown);
      const opened = sheet(t("Preview"));
      return reviewPayment(opened, recipient, 0n, text).catch(error => {
        opened.close();
        throw error;
      });
    }
    const record = attempt.store(await preparePayment(recipient, 0n, text));
    delivery = submit(record).catch(error =>
      notify(`${error.message} ${t("Your message was “{text}”.", { text: privately(text) })}`),
    );
  }

  return (text, isShown) => {
    const subject = { from: session.key.address, kind: "message", target: tagOf(peer, text), details: { peer } };
    return carryOut(subject, attempt => send(attempt, text, isShown), isShown);
  };
}
