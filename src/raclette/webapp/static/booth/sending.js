// The signing and sending of an election's acts. From its confirmation until a poll has read its outcome, an act takes
// the place of the page's controls, also after a reload and in the account's other tabs.
import { POLL } from "../lib/actions.js";
import { toHex } from "../lib/bytes.js";
import { banner, toast } from "../lib/components.js";
import { consentAt } from "../lib/consent.js";
import { fill, h } from "../lib/dom.js";
import { electionTitle } from "../lib/election-titles.js";
import { settle, store, unsettled } from "../lib/outbox.js";
import { awaitOutcome, Cover, pendingBanner, pendingScreen } from "../lib/pending.js";
import { call, chainInfo } from "../lib/rpc.js";
import { t } from "../lib/texts.js";
import { signTransaction } from "../lib/transactions.js";
import { actBanner, card, content, failures, textButton, title } from "./parts.js";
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
let isSending = false;
let isPolled = false;
// The number of acts that have ended in this tab, and how many of them the page's content reflects.
let ended = 0;
let reflected = 0;
// The nonces that this tab's own acts have used. A record that has lost one of them is left to its own tab to report.
const won = new Set();
/** @param {Outgoing} record */
const turnOf = ({ from, nonce }) => `${epoch}/${from}/${nonce}`;

/** @param {string} address */
const waitingActs = address => unsettled(address).filter(record => record.to === POLL && !won.has(turnOf(record)));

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
  isSending = false;
  sheet?.lift();
  sheet = null;
  fill(actBanner);
  if (reflected === ended || !isPolled) page.lift();
}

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
 * @param {Outgoing} record
 */
async function finality(record) {
  try {
    await awaitOutcome(record, { title: electionTitle(record), draw, isDone: ({ state }) => state === "final" });
  } catch (/** @type {any} */ error) {
    const failure = error.block ? new Error(FAILED) : error;
    if (content.hidden) coverPage(banner("bad", failureText(failure, record)));
    throw Object.assign(failure, { hash: record.hash });
  } finally {
    ended += 1;
  }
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
    isSending = true;
    await finality(record).then(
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
  addEventListener("storage", () => isPolled || isSending || resume(address));
  return resume(address);
}

/**
 * Poll as `poll` does, for a page that signs. The acts of its `accounts()` are resumed before each `step`.
 * @param {() => Promise<unknown>} step
 * @param {{accounts: () => string[], pace?: () => number, report?: Report}} options
 */
export function pollAsSender(step, { accounts, pace, report }) {
  isPolled = true;
  const hasWaitingAct = () => !isSending && accounts().flatMap(waitingActs).length > 0;
  const refresh = poll(async () => {
    do {
      if (isSending) return;
      for (const address of accounts()) await resume(address, report);
      const before = ended;
      try {
        await step();
        reflected = before;
      } catch (error) {
        if (!hasWaitingAct()) throw error; // a trustee's step learns of its account, and then finds it busy
      }
    } while (hasWaitingAct());
    if (!isSending) release();
  }, pace);
  addEventListener("storage", () => {
    if (!hasWaitingAct()) return;
    // The controls go at once, since a poll in progress may stall.
    const [record] = accounts().flatMap(waitingActs);
    draw({ record, title: electionTitle(record) });
    ended += 1;
    refresh();
  });
  return refresh;
}

/**
 * Sign an act, and store it in the outbox. Throws while another transaction of the account waits.
 * @param {Key} key
 * @param {Make} make
 */
async function signAndStore(key, make) {
  const from = key.address;
  const outrun = unsettled(from).filter(record => won.has(turnOf(record)));
  const [{ chainId, genesisHash, finalized, time }, count] = await Promise.all([
    chainInfo(),
    call("eth_getTransactionCount", from, "pending"),
    ...outrun.map(settle), // or a reload would report them as the last act
  ]);
  const nonce = Number(count);
  if (waitingActs(from).length) throw new Error(BUSY);
  if (unsettled(from).some(record => record.genesisHash === genesisHash && record.nonce >= nonce))
    throw new Error(IN_WALLET);
  const { data, gas } = make(nonce);
  const signed = signTransaction(key, { chainId, nonce, to: POLL, gas, data, isUnique: true });
  const fields = { from, to: POLL, nonce, input: toHex(data), value: "0", fee: "0" };
  return store({ ...signed, ...fields, genesisHash, anchor: finalized, consent: consentAt(time) });
}

/**
 * Sign the act that `make(nonce)` returns, and wait until it is in a final block. Throws if it fails.
 * @param {Key} key
 * @param {Make} make
 */
export async function submit(key, make) {
  if (isSending) throw new Error(BUSY);
  isSending = true;
  fill(failures);
  draw();
  let record;
  try {
    record = await signAndStore(key, make);
    await finality(record);
    won.add(turnOf(record));
  } catch (error) {
    if (sheet && !sheet.covered.isConnected) showOutcome(/** @type {Error} */ (error), record);
    throw error;
  } finally {
    release();
  }
}
