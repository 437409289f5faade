// The signing and sending of an election's acts. From its confirmation until a poll has read its outcome, an act takes
// the place of the page's controls, also after a reload and in the account's other tabs.
// `lib/attempts.js` has the states.

import { POLL } from "../lib/actions.js";
import { Attempt, attemptsIn, carryOut, unsentNotes, watchNotes } from "../lib/attempts.js";
import { toHex } from "../lib/bytes.js";
import { banner, toast } from "../lib/components.js";
import { consentAt } from "../lib/consent.js";
import { fill, h } from "../lib/dom.js";
import { electionTitle, fullTitle } from "../lib/election-titles.js";
import { refuseIfBehind } from "../lib/horizon.js";
import { settle, unsettled } from "../lib/outbox.js";
import { awaitOutcome, Cover, pendingBanner, pendingScreen, unsentBanner } from "../lib/pending.js";
import { call, chainInfo } from "../lib/rpc.js";
import { t } from "../lib/texts.js";
import { signTransaction } from "../lib/transactions.js";
import { wouldReplaceUnseen } from "./last-ballot.js";
import { actBanner, card, content, failures, notices, textButton, title, when } from "./parts.js";
import { epoch, poll } from "./polling.js";

/**
 * @import {Key, Outgoing} from "../lib/outbox.js"
 * @typedef {(nonce: number) => {data: Uint8Array<ArrayBuffer>, gas: number}} Make
 * @typedef {(error: Error | null, record?: Outgoing) => void} Report
 */

const FAILED = t(
  "The chain did not accept this, since the election has changed meanwhile or the account lacks the right. Nothing was changed.",
);
const BUSY = t("Nothing was sent, since this browser was already sending something else for this account.");
const IN_WALLET = t("This account has an unsent transaction. Send or cancel it on the wallet page.");

const page = new Cover(content);
/** @type {Cover | null} */
let sheet = null;
// Until the page polls, its content shows nothing that an act could outdate.
let isPolled = false;

const isSending = () => attemptsIn("signing", "signed").length > 0;
const unread = () => attemptsIn("ended", "noticed");
/** @param {Outgoing} record */
const turnOf = ({ from, nonce }) => `${epoch}/${from}/${nonce}`;
/**
 * Return whether an act of this tab has used the record's nonce. Such a record is left to its own tab to report.
 * @param {Outgoing} record
 */
const isOutrun = record => attemptsIn("ended", "closed").some(({ turn }) => turn === turnOf(record));

/** @param {string} address */
const waitingActs = address => unsettled(address).filter(record => record.to === POLL && !isOutrun(record));

/** @param {unknown[]} children */
const coverPage = (...children) =>
  page.show(title(content.querySelector("h1")?.textContent ?? t("Elections")), children);

/** @param {import("../lib/pending.js").Act} [act] */
function draw(act) {
  // A screen with a spinner has no controls, and stays.
  if (!content.hidden && content.querySelector(".spinner")) fill(actBanner, act && pendingBanner(act));
  else coverPage(card(null, pendingScreen(act)), act?.record.state === "cancelling" && h("p", IN_WALLET));
  const body = document.querySelector("dialog[open]")?.lastChild;
  if (body) sheet ??= new Cover(/** @type {HTMLElement} */ (body));
  sheet?.show(pendingScreen(act));
}

/** Give the controls back: a sheet's at once, and the page's unless they are older than the last act. */
function release() {
  sheet?.lift();
  sheet = null;
  fill(actBanner);
  if (!unread().length || !isPolled) page.lift();
}

/**
 * @import {Note, Subject} from "../lib/attempts.js"
 * @typedef {object} Reader
 * @property {string} [election] The one whose notes the page can `explain`.
 * @property {() => string[]} [accounts] Those whose acts the page sends.
 * @property {(note: Note) => string | null} [explain] Returns a further sentence on an own note, or null to hide it.
 */

/** @type {Reader} */
const reader = {};

/** @param {Subject} subject */
const isOwn = ({ from }) => reader.accounts?.().includes(from);

/** @param {Note} note */
function noteBanner(note) {
  const more = note.election === reader.election ? reader.explain?.(note) : "";
  return more !== null && unsentBanner(note, fullTitle(note), more, when(note.time));
}

/**
 * Name, above the page, its reader's acts that were never sent. Several people may share a device.
 * @param {Reader} [learned] What the page now knows of its reader.
 */
export function drawNotices(learned) {
  Object.assign(reader, learned);
  const own = unsentNotes().filter(note => note.election && isOwn(note));
  fill(notices, own.map(noteBanner));
}

watchNotes(drawNotices);

/** @type {(error: Error, record?: Outgoing) => string} */
const failureText = ({ message }, record) => (record ? `${electionTitle(record)}: ${message}` : message);

/** @type {Report} Show the outcome of an act that no form waits for. */
function showOutcome(error, record) {
  if (!error) return toast(t("Your last transaction has gone through."));
  const dismiss = textButton(t("Dismiss"), () => notice.remove());
  const notice = banner("bad", failureText(error, record), dismiss);
  failures.append(notice);
}

/**
 * Show a stored record until it is in a final block. Throws if it fails; the error has the record's `hash`.
 * @param {Attempt} attempt
 * @param {Outgoing} record
 */
async function finality(attempt, record) {
  try {
    await awaitOutcome(record, { title: electionTitle(record), draw, isDone: ({ state }) => state === "final" });
  } catch (/** @type {any} */ error) {
    attempt.handle("fail");
    const failure = error.block ? new Error(FAILED) : error;
    if (content.hidden) coverPage(banner("bad", failureText(failure, record)));
    throw Object.assign(failure, { hash: record.hash });
  }
  attempt.handle("succeed");
}

/**
 * Return whether the act of a failure was executed after all, up to this block: a discarded one can still arrive.
 * @param {{hash?: string} | null | undefined} failure
 * @param {number} height
 */
export async function hasArrived(failure, height) {
  const receipt = failure?.hash && (await call("eth_getTransactionReceipt", failure.hash));
  return Number(receipt?.status) === 1 && Number(receipt.blockNumber) <= height;
}

/**
 * Wait for the account's acts from before a reload or from another tab, and `report` their outcomes, failures last.
 * @param {string} address
 * @param {Report} report
 */
export async function resume(address, report = showOutcome) {
  /** @type {[Error, Outgoing][]} */
  const failed = [];
  for (const record of waitingActs(address)) {
    await finality(new Attempt("signed"), record).then(
      () => report(null, record),
      error => failed.push([error, record]),
    );
    release();
  }
  for (const [error, record] of failed) report(error, record);
}

/**
 * Resume the account's acts now, and those of other tabs until the page polls.
 * @param {string} address
 */
export function resumeUntilPolled(address) {
  drawNotices({ accounts: () => [address] });
  addEventListener("storage", () => isPolled || isSending() || resume(address));
  return resume(address);
}

/**
 * Poll as `poll` does, for a page that signs. The acts of its `accounts()` are resumed before each `step`.
 * @param {() => Promise<unknown>} step
 * @param {{accounts: () => string[], pace?: () => number, report?: Report}} options
 */
export function pollAsSender(step, { accounts, pace, report }) {
  isPolled = true;
  drawNotices({ accounts });
  const hasWaitingAct = () => !isSending() && accounts().flatMap(waitingActs).length > 0;
  const refresh = poll(async () => {
    do {
      if (isSending()) return;
      for (const address of accounts()) await resume(address, report);
      const before = unread();
      try {
        await step();
        for (const attempt of before) attempt.handle("read");
        drawNotices();
      } catch (error) {
        if (!hasWaitingAct()) throw error; // a trustee's step learns of its account, and then finds it busy
      }
    } while (hasWaitingAct());
    if (!isSending()) release();
  }, pace);
  addEventListener("storage", () => {
    if (!hasWaitingAct()) return;
    // The controls go at once, since a poll in progress may stall.
    const [record] = accounts().flatMap(waitingActs);
    draw({ record, title: electionTitle(record) });
    new Attempt("noticed");
    refresh();
  });
  return refresh;
}

/**
 * Sign an act, and store it in the outbox. Throws while another transaction of the account waits.
 * @param {Attempt} attempt
 * @param {Key} key
 * @param {Make} make
 */
async function signAndStore(attempt, key, make) {
  const from = key.address;
  const outrun = unsettled(from).filter(isOutrun);
  const [chain, count] = await Promise.all([
    chainInfo(),
    call("eth_getTransactionCount", from, "pending"),
    ...outrun.map(settle), // or a reload would report them as the last act
  ]);
  refuseIfBehind(chain);
  const { chainId, genesisHash, finalized, time } = chain;
  const nonce = Number(count);
  const replacesUnseen = await wouldReplaceUnseen(attempt.note, nonce);
  if (waitingActs(from).length) throw new Error(BUSY);
  if (unsettled(from).some(record => record.genesisHash === genesisHash && record.nonce >= nonce))
    throw new Error(IN_WALLET);
  const { data, gas } = make(nonce);
  const signed = signTransaction(key, { chainId, nonce, to: POLL, gas, data, isUnique: true });
  const fields = { from, to: POLL, nonce, input: toHex(data), value: "0", fee: "0" };
  // A record without a consent is held, and the page asks again.
  const permission = replacesUnseen ? { replacesUnseen } : { consent: consentAt(time) };
  return attempt.store({ ...signed, ...fields, genesisHash, anchor: finalized, ...permission });
}

/**
 * Sign the act that `make(nonce)` returns, and wait until it is in a final block. Throws if it fails.
 * @param {Attempt} attempt From `carryOut`.
 * @param {Key} key
 * @param {Make} make
 */
export async function submitAttempt(attempt, key, make) {
  if (isSending()) throw new Error(BUSY);
  attempt.handle("sign");
  fill(failures);
  draw();
  let record;
  try {
    record = await signAndStore(attempt, key, make);
    await finality(attempt, record);
    attempt.turn = turnOf(record);
  } catch (error) {
    if (!record) attempt.handle("fail");
    if (sheet && !sheet.covered.isConnected) showOutcome(/** @type {Error} */ (error), record);
    throw error;
  } finally {
    release();
  }
}

/**
 * Note and submit an act that awaits nothing between its confirmation and this call.
 * @param {Key} key
 * @param {Omit<Subject, "from"> | null} subject As for `carryOut`.
 * @param {Make} make
 */
export const submit = (key, subject, make) =>
  carryOut(subject && { ...subject, from: key.address }, attempt => submitAttempt(attempt, key, make));
