// The open account's state, which polling keeps current. Views read `session`, and redraw in `onChange`.

import { DIRECTORY, isName, PERMISSIONS, RESERVE } from "../lib/actions.js";
import { dismissNote, watchNotes } from "../lib/attempts.js";
import { shortAddress } from "../lib/bytes.js";
import { banner, toast } from "../lib/components.js";
import { chainSince } from "../lib/continuity.js";
import { electionTitle } from "../lib/election-titles.js";
import { hasHealthBanner, stopWatching } from "../lib/horizon.js";
import { showAmount, useCurrency } from "../lib/local-amounts.js";
import { loadCipher } from "../lib/memos.js";
import { cancellationOf, deliver, keepWithoutConsent, settle, unsettled, useUpNonce } from "../lib/outbox.js";
import { call, NodeError, query, Unreachable } from "../lib/rpc.js";
import * as storage from "../lib/storage.js";
import { t } from "../lib/texts.js";
import { formerAddress } from "./contacts.js";
import { History, Item } from "./history.js";
import { KINDS } from "./item-titles.js";

/** @import {Key, Outgoing} from "../lib/outbox.js" */

// Milliseconds between polls: within BUSY_MS of the member's last input, later, and in a hidden tab.
const BUSY_POLL_MS = 1000;
const IDLE_POLL_MS = 2400;
const HIDDEN_POLL_MS = 15_000;
const TICK_MS = 200;
const BUSY_MS = 30_000;
// The digest does not cover names that others register, so everything is read this often.
const FULL_POLL_MS = 600_000;
const NAMES_AT_ONCE = 100;
// It has spaces, which no member's name has.
const FAUCET = t("Faucet of this node");
const RESTARTED = t(
  "The chain was restarted or has lost blocks. Your key is unchanged, but earlier balances, names and messages may be gone.",
);

export const session = {
  // `startSession` sets these two before any view exists.
  key: /** @type {Key} */ ({}),
  account: /** @type {{address: string, keystore?: object}} */ ({}),
  // The answer of `page_chain`.
  chain: /** @type {any} */ (null),
  history: /** @type {History | null} */ (null),
  balance: /** @type {bigint | null} */ (null),
  name: /** @type {string | null} */ (null),
  maySend: true,
  // The account's standing, on a chain with a treasury.
  member: /** @type {import("./treasury/actions.js").Member | null} */ (null),
  // Why the node does not answer, or the history is not whole; and messages that stay until they are dismissed.
  outage: "",
  historyProblem: "",
  // Whether the next poll follows at once, for the rest of the history.
  readsOn: false,
  notices: /** @type {Set<string>} */ (new Set()),
  onChange: () => {},
  // Open sheets that redraw with the views.
  followers: /** @type {Set<() => void>} */ (new Set()),
  // Further work after each change, for views with data of their own.
  pollers: /** @type {(() => Promise<void>)[]} */ ([]),
};
/** @type {Map<string, string | null>} */
const names = new Map();
// Peers whose name has gone to a contact's new key by a recovery.
const retired = new Set();
// Hashes of the records that `submit` waits for.
const watched = new Set();
/** @type {Map<string, Outgoing>} Executed records, which may have left the outbox, until the history is read again. */
const awaitingHistory = new Map();
let seen = storage.load("chain");
let last = { digest: "", readAt: 0 };
// The history is read again after an error, with pauses that double: a node without an index never has it.
const NO_RETRY = { at: Infinity, pause: BUSY_POLL_MS };
let retry = NO_RETRY;
let running = Promise.resolve("");

/**
 * Whether the chain is known to have a capability. What is drawn only once must first wait, by `withChain`.
 * @type {(capability: string) => boolean}
 */
export const can = capability => session.chain?.capabilities.includes(capability) ?? false;
/** @param {string} address */
export const isFaucet = address => address === session.chain?.faucetAddress;
/** @param {string} address */
export const knownName = address => names.get(address) ?? null;
/** @type {(address: string) => string} */
export const labelOf = address => (isFaucet(address) ? FAUCET : (knownName(address) ?? shortAddress(address)));
/** @param {string} address */
export const hasMoved = address => !retired.has(address) && formerAddress(knownName(address), address) !== null;
/** @param {import("./similarity.js").Party} party */
export const learnName = ({ address, name }) => names.set(address, name);
export const showsVotes = () => location.hash === "#/votes";
export const showsTreasury = () => location.hash === "#/treasury";

/** Return the account's items, newest first, beginning with those that the history does not have yet. */
export function items() {
  const { key, chain, history } = session;
  const listed = history?.items ?? [];
  const records = new Map(awaitingHistory);
  for (const record of unsettled(key.address)) records.set(record.hash, record);
  const waiting = [...records.values()]
    .filter(record => record.genesisHash === chain?.genesisHash && !listed.some(item => item.hash === record.hash))
    .map(record =>
      Object.assign(new Item(record, key, chain.chainId, chain.capabilities), {
        amount: -BigInt(record.value),
        state: record.state,
      }),
    );
  return [...waiting, ...listed];
}

const itemsWithLost = () => [...items(), ...(session.history?.absent ?? [])];

/**
 * Name a record as the subject of a sentence.
 * @param {Outgoing} record
 */
export function titleOf(record) {
  const { kind, act } = new Item(record, { address: record.from }, 0, session.chain?.capabilities);
  if (act) return electionTitle(record);
  const subject = KINDS[kind]?.subject;
  if (subject) return subject;
  if ([RESERVE, PERMISSIONS].includes(record.to) && !session.chain) return t("Your action in the treasury");
  if (BigInt(record.value))
    return t("Payment of {amount} to {name}", { amount: showAmount(BigInt(record.value)), name: labelOf(record.to) });
  return t("Your message to {name}", { name: labelOf(record.to) });
}

/** @param {string} text */
export function notify(text) {
  session.notices.add(text);
  session.onChange();
}

/**
 * Call `draw` now and after each poll, until the sheet is closed.
 * @param {{dialog: HTMLDialogElement}} opened
 * @param {() => void} draw
 */
export function follow({ dialog }, draw) {
  session.followers.add(draw);
  dialog.addEventListener("close", () => session.followers.delete(draw));
  draw();
}

/**
 * Call `show` once the node has described its chain. Until then, the sheet says why it waits.
 * @param {ReturnType<typeof import("../lib/components.js").sheet>} opened
 * @param {string} title
 * @param {() => void} show
 */
export function withChain(opened, title, show) {
  if (!session.chain) opened.show(title, banner("info", session.outage));
  const showOnce = () => {
    if (session.chain && session.followers.delete(showOnce)) show();
  };
  follow(opened, showOnce);
}

const outcomeKeys = () => storage.keys(`failure/${session.key.address}/`);
export const notices = () => [...new Set([...session.notices, ...outcomeKeys().map(storage.load)])];

/** @param {string} text */
export function dismiss(text) {
  session.notices.delete(text);
  outcomeKeys()
    .filter(key => storage.load(key) === text)
    .forEach(storage.remove);
}

/**
 * Report a record's outcome in every tab, also after a reload, until it is dismissed.
 * @param {Outgoing} record
 * @param {string | undefined} outcome
 */
export function report(record, outcome) {
  const text = `${titleOf(record)}: ${outcome}`;
  if (!storage.trySave(`failure/${record.from}/${record.hash}`, text)) session.notices.add(text);
  session.onChange();
}

/**
 * Report how the cancellation of a record that may have left the browser has ended.
 * @param {Outgoing} record
 */
function reportCancellation(record) {
  if (cancellationOf(record) !== "cancelling") return;
  if (record.state === "cancelled") report(record, t("It is cancelled, and can no longer go through."));
  else if (record.block) report(record, t("It went through before it could be cancelled."));
}

/**
 * Keep a record among the items if it has succeeded, so that it does not vanish before the history has it.
 * @param {Outgoing} record
 */
function awaitHistory(record) {
  if (record.block && record.state !== "failed") awaitingHistory.set(record.hash, { ...record, state: "waiting" });
}

/**
 * Send a prepared record as `deliver` does, and wait until the views show the outcome.
 * @param {Outgoing} record
 * @param {() => void} [onOutcome] Called before the views are read again, when it is too late to cancel.
 */
export async function submit(record, onOutcome) {
  watched.add(record.hash);
  let found;
  try {
    const delivery = deliver(record);
    if (record.to === DIRECTORY) dismissNote({ from: record.from, kind: "name" });
    session.onChange();
    found = await delivery;
    awaitHistory(found);
    return found;
  } finally {
    watched.delete(record.hash);
    if (found) reportCancellation(found);
    onOutcome?.();
    session.onChange();
    await refresh();
    // The history may lack it, and a restore of the server would then leave no trace of it.
    if (found?.block && session.outage) keepWithoutConsent(found);
  }
}

/** Poll now, after any poll in progress. `isForced` reads the account even if the node reports no change. */
export async function refresh(isForced = true) {
  /** @param {Error} error */
  const describe = error =>
    error instanceof Unreachable
      ? t("No connection to the node. Trying again…")
      : t("The wallet cannot update: {problem}", { problem: error.message });
  running = running.then(() => poll(isForced)).then(() => "", describe);
  session.outage = await running;
  // The views can be newer than their digest, to which a restored server may return.
  if (session.outage) last.digest = "";
  session.onChange();
}

/**
 * Start polling. The result ends with the first poll.
 * @param {Pick<typeof session, "key" | "account">} opened
 */
export function startSession(opened) {
  Object.assign(session, opened);
  stopWatching();
  let usedAt = performance.now();
  let polledAt = -Infinity;
  for (const type of ["click", "keydown", "visibilitychange"]) {
    document.addEventListener(type, () => {
      usedAt = performance.now();
    });
  }
  // Another tab's act shows at once, since a poll may stall.
  addEventListener("storage", ({ key }) => key?.includes("/outbox/") && session.onChange());
  watchNotes(() => session.onChange());
  const loop = async () => {
    const shownPause = performance.now() - usedAt < BUSY_MS ? BUSY_POLL_MS : IDLE_POLL_MS;
    try {
      if (!session.readsOn && performance.now() - polledAt < (document.hidden ? HIDDEN_POLL_MS : shownPause)) return;
      await refresh(false);
      // Counted from the answer, so that a slow node gets fewer polls.
      polledAt = performance.now();
    } finally {
      setTimeout(loop, TICK_MS);
    }
  };
  return loop();
}

/**
 * Wait for reads that share a request. An error is thrown only after all have ended, so none runs beside the next poll.
 * @param {Promise<void>[]} reads
 */
async function together(...reads) {
  await Promise.allSettled(reads);
  await Promise.all(reads);
}

/** @param {boolean} isForced */
async function poll(isForced) {
  const { address } = session.key;
  const wasReading = session.history?.isReading;
  session.readsOn = false;
  const [digest, chain] = await Promise.all([
    call("page_digest", address, showsVotes() || showsTreasury()),
    // A banner's cause can begin and end between two digests.
    isForced || !session.chain || hasHealthBanner() ? chainSince(seen) : null,
    session.chain ? null : fetchNames([address]),
  ]);
  if (knownName(address)) loadCipher().catch(() => {}); // it travels beside the reads; `readCipher` reports a failure
  const isOld = Math.abs(Date.now() - last.readAt) > FULL_POLL_MS;
  const hasChanged = isForced || isOld || Date.now() >= retry.at || digest !== last.digest;
  if (hasChanged) followChain(chain ?? (await chainSince(seen)));
  for (const record of unsettled(address).filter(record => !watched.has(record.hash))) {
    if (hasChanged || record.state === "waiting" || record.state === "cancelling") await advance(record);
  }
  if (!hasChanged) return;
  const executed = [...awaitingHistory.keys()];
  await readAccount();
  for (const hash of executed) awaitingHistory.delete(hash);
  if (session.history?.absent.length) session.notices.delete(RESTARTED); // the list has its own banner
  await together(readNames(isOld), readCipher(), ...session.pollers.map(poller => poller()));
  // A history that has taken several polls lacks what has happened since the first.
  const isWhole = !wasReading && !session.history?.isReading;
  last = { digest: isWhole ? digest : "", readAt: isOld ? Date.now() : last.readAt };
}

/** @param {Outgoing} record */
async function advance(record) {
  const found = await settle(record);
  awaitHistory(found);
  if (found.state === "failed") report(found, found.problem);
  else if (found.state === "cancelling") await useUpNonce(session.key, found);
  else if (found.state !== record.state && cancellationOf(found)) reportCancellation(found);
  else if (found.block && !record.block) toast(t("Your last transaction has gone through."));
}

/**
 * Adopt the node's chain, and start anew if it does not continue the one seen before.
 * @param {typeof session.chain} chain
 */
function followChain(chain) {
  const isRestarted = chain.hasGoneBack;
  if (isRestarted) {
    session.notices.add(RESTARTED);
    unsettled(session.key.address).forEach(keepWithoutConsent);
    [...storage.keys("read/"), ...storage.keys("faucet/")].forEach(storage.remove);
    names.clear();
    retired.clear();
  }
  if (isRestarted || !session.history) session.history = new History(session.key, chain, session.history);
  session.chain = chain;
  useCurrency(chain.treasury);
  if (!seen || isRestarted || chain.finalized.number > seen.finalized.number) {
    seen = { genesisHash: chain.genesisHash, finalized: chain.finalized };
    storage.trySave("chain", seen);
  }
}

async function readAccount() {
  const { address } = session.key;
  await session.history?.recall(); // first, so that the calls below share a request
  const [balance, held, member] = await Promise.all([
    call("eth_getBalance", address, "latest"),
    session.chain.restrictsSending ? query("permissions", address) : ["send"],
    can("treasury") ? query("member", address) : null,
    readHistory(),
  ]);
  session.balance = BigInt(balance);
  session.member = member;
  session.maySend = held.includes("send") || held.includes("admin");
}

/** Fetch the cipher if the account has messages, or a name under which it can get some. */
async function readCipher() {
  if (knownName(session.key.address) || itemsWithLost().some(item => item.kind === "message")) await loadCipher();
}

async function readHistory() {
  try {
    await session.history?.refresh();
    retry = NO_RETRY;
    session.readsOn = Boolean(session.history?.isReading);
    const count = session.history?.items.length;
    session.historyProblem = session.readsOn ? t("Reading your history: {count} transactions so far…", { count }) : "";
  } catch (error) {
    if (!(error instanceof NodeError)) throw error;
    retry = { at: Date.now() + retry.pause, pause: 2 * retry.pause };
    session.historyProblem = t("The history is not available: {problem}", { problem: error.message });
  }
}

/** @param {string[]} addresses */
export async function fetchNames(addresses) {
  for (let start = 0; start < addresses.length; start += NAMES_AT_ONCE) {
    const asked = addresses.slice(start, start + NAMES_AT_ONCE);
    const found = await call("page_names", asked);
    for (const [place, peer] of asked.entries()) {
      names.set(peer, typeof found[place] === "string" && isName(found[place]) ? found[place] : null);
    }
  }
}

/**
 * Fetch the names of new peers. Of those that had none, ask again for the latest, or with `isThorough` for a hundred.
 * @param {boolean} isThorough
 */
async function readNames(isThorough) {
  const others = itemsWithLost().flatMap(item => item.peer ?? item.author ?? []);
  const peers = [...new Set([session.key.address, session.member?.recovery?.proposer ?? [], others].flat())];
  const repeated = isThorough ? NAMES_AT_ONCE : 10;
  await fetchNames(peers.filter((peer, place) => !names.has(peer) || (!names.get(peer) && place < repeated)));
  session.name = knownName(session.key.address);
  for (const peer of can("treasury") ? peers.filter(hasMoved) : []) {
    const contact = formerAddress(knownName(peer), peer);
    if ((await query("member", peer)).successor === contact) retired.add(peer);
  }
  await session.history?.losses.keepNames(names);
}
