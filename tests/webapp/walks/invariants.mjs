// What the person has confirmed and the pages have said, and its comparison with the chain.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { transferOf } from "./forms.mjs";
import { note, short } from "./log.mjs";
import { departed, included } from "./network.mjs";
import { click } from "./pointer.mjs";
import { labelOf, stored, tabs, textOf, visibleIn } from "./tab.mjs";
import * as words from "./wording.mjs";

// The press from which the running code of a page descends.
const cause = new AsyncLocalStorage();
const presses = [];
// Signed acts by hash. Each `warrant`, a press or a sequel, allows one execution.
const acts = new Map();
// What pages have called refused or let the person drop, each with the hashes that it may mean.
const refusals = [];
// The hashes of acts whose consent has ended before they reached the chain.
const heldActs = new Set();
const readTexts = new WeakMap();
const tickedAnswers = new WeakMap();

const isExecuted = hash => Boolean(included.get(hash)?.succeeded);
export const executed = () => [...included.keys()].filter(hash => isExecuted(hash) && acts.has(hash));
const isSentence = ({ localName, className }) => localName === "p" || localName === "h2" || className === "toast";
const isRefusal = text => words.REFUSED.test(text) && !words.UNCERTAIN.test(text);

/** Return the name of the act that a control confirms, if any. A correction is one only if it replaces the link. */
export function titleOf(tab, control) {
  const label = labelOf(control);
  if (control.hasAttribute("aria-disabled")) return null;
  if (words.OPENS_PREVIEW.test(label) && control.matches(".secondary")) return null;
  if (words.CORRECT.test(label) && !tab.shown("[name=replace]").some(box => box.checked ?? true)) return null;
  return words.CONFIRMATIONS.find(([button]) => button.test(label))?.[1];
}

/** Press a control. Record and return what the person means by it. */
export function press(tab, control) {
  const label = labelOf(control);
  const page = tab.window;
  note(`${tab.name}: press "${label}"`);
  if (control.matches("[type=radio]")) tickedAnswers.set(page, label);
  if (words.KEEP.test(label)) refusals.push(...waitingActs().map(([hash]) => ({ text: label, hashes: [hash] })));
  const pressed = {
    label,
    page,
    place: tab.sheet ?? control.closest("form"),
    title: titleOf(tab, control),
    transfer: words.TRANSFER.test(label) && transferOf(tab, control.form),
    choice: tickedAnswers.get(page),
  };
  presses.push(pressed);
  cause.run(pressed, () => click(tab, control));
  return pressed;
}

function noteAct(key, { hash, raw, to, input }) {
  const pressed = cause.getStore();
  const sequel = words.SEQUELS.find(
    ([button, , bytes]) => bytes.test(`${to} ${input}`) && presses.some(({ label }) => button.test(label)),
  );
  if (pressed?.title) pressed.hash ??= hash;
  if (acts.has(hash)) return;
  note(`${short(hash)} is signed`);
  const title = sequel?.[1] ?? pressed?.title;
  acts.set(hash, { key, raw, title, pressed, warrant: sequel ?? pressed, signedAfter: presses.length });
}

/** Learn of acts, and of verdicts that name their hash, from a write to the storage. */
export function noteWrite(key, value) {
  const [, , kind, , hash] = key.split("/");
  if (kind === "confirmed" && value.election && value.target) cause.getStore().link = value.target;
  if (kind === "outbox" && value.state === "held") heldActs.add(hash);
  if (kind === "outbox") noteAct(key, value);
  if (kind === "cancelled" && cause.getStore()?.label === "Cancel") cause.getStore().cancelled ??= hash;
  const isCancelled = kind === "cancelled" && value === "cancelled" && cause.getStore()?.label === "Cancel";
  if (isCancelled || (kind === "failure" && isRefusal(value))) refusals.push({ text: value, hashes: [hash] });
}

function noteSentence(tab, element, text) {
  const confirmations = presses.filter(one => one.title);
  const own = confirmations.findLast(({ place }) => place?.contains(element));
  const isDone = own && words.DONE.test(text);
  if (
    isDone ||
    element.matches(".problem") ||
    [words.DONE_NOTICE, words.REFUSED, words.UNSENT].some(one => one.test(text))
  ) {
    note(`${tab.name} says "${text}"`);
  }
  assert.doesNotMatch(text, words.SCRIPT_ERROR);
  if (isDone) {
    assert(isExecuted(own.hash) && acts.get(own.hash).pressed === own, `"${text}" has no execution of its own`);
  }
  if (words.DONE_NOTICE.test(text)) assert(executed().length, `"${text}" has no execution`);
  if (isRefusal(text) && (own || !element.closest("form"))) {
    refusals.push({ text, hashes: own ? [own.hash] : [...acts.keys(), ...confirmations.map(one => one.hash)] });
  }
  if (words.NEVER_LEFT.test(text)) {
    const { cancelled } = presses.findLast(one => one.cancelled && one.page === tab.window);
    assert(!departed.has(acts.get(cancelled).raw), `${short(cancelled)} has left the browser despite "${text}"`);
  }
  noteContradiction(tab, confirmations, text);
}

/** Mark the castings of which a sentence says that they do not count. */
function noteContradiction(tab, confirmations, text) {
  for (const one of confirmations) {
    if (words.UNSENT.test(text)) one.isCalledUnsent = true;
    if (words.NO_MORE_VOTING.test(text) && !isExecuted(one.hash)) one.isContradicted = true;
  }
  const cast = confirmations.at(-1);
  if (cast && words.OTHER_CHOICE.test(text)) {
    cast.isContradicted = true;
    (confirmations.findLast(({ page }) => page === tab.window) ?? cast).isContradicted = true;
  }
}

/** Read the sentences that have appeared since the last call. */
export function readPages() {
  for (const tab of tabs) {
    for (const element of visibleIn(tab.document.body).filter(isSentence)) {
      const text = element.textContent;
      if (text && text !== readTexts.get(element)) noteSentence(tab, element, text);
      readTexts.set(element, text);
    }
  }
}

const waitingActs = () => [...acts].filter(([hash, { key }]) => key in stored && !included.has(hash));

/** A page that offers a control names a waiting act, if there is one. */
export function checkWaitingActIsNamed() {
  for (const [hash, { title }] of acts) assert(title, `${short(hash)} was signed without a confirmation`);
  const waiting = waitingActs();
  if (!waiting.length) return;
  for (const tab of tabs.filter(one => one.controls().some(control => labelOf(control) !== "Close"))) {
    const isNamed = waiting.some(([, { title }]) => title.test(textOf(tab.document.body)));
    assert(isNamed, `${tab.name} does not name the waiting act ${short(waiting[0][0])}`);
  }
}

/** Return whether another confirmation has done what can be done only once: to join, or to invalidate a link. */
function isAchieved({ label, link }) {
  if (link) return presses.some(other => other.link === link && isExecuted(other.hash));
  return words.JOIN.test(label) && executed().length > 0;
}

/** A page that was reloaded between a confirmation and its signing says so, and shows no success. */
export function checkUnsentActIsNamed(tab, pressed) {
  if (isAchieved(pressed)) return;
  const { label, title } = pressed;
  const names = text => (title.test(text) && words.UNSENT.test(text)) || words.NO_MORE_VOTING.test(text);
  assert(tab.shown("p").map(textOf).some(names), `${tab.name} does not say that "${label}" has sent nothing`);
  assert.doesNotMatch(textOf(tab.document.body), words.VOTED);
}

/** A second joining is signed only after the consent to the first has ended. */
export function checkOneJoining() {
  const joinings = [...acts.values()].filter(({ warrant }) => words.JOIN.test(warrant?.label ?? ""));
  assert(joinings.length <= 1 + heldActs.size, "a joining was signed while another was on its way");
}

/** Each execution has its own confirmation, transfers what was confirmed, and was not called refused. */
export function checkExecutions() {
  const mayCancel = presses.some(({ label }) => label === "Cancel");
  for (const [hash, { isEmpty }] of included) {
    assert(acts.has(hash) || (isEmpty && mayCancel), `${short(hash)} was sent without a confirmation`);
  }
  for (const hash of executed()) {
    const found = included.get(hash).transfer;
    const meant = acts.get(hash).pressed?.transfer || null;
    assert.deepEqual(
      found,
      meant,
      `${JSON.stringify(found)} differs from what was confirmed, ${JSON.stringify(meant)}`,
    );
  }
  checkOneJoining();
  const warrants = executed().map(hash => acts.get(hash).warrant);
  assert.equal(new Set(warrants).size, warrants.length, "one confirmation has several executions");
  for (const { text, hashes } of refusals) assert(!hashes.every(isExecuted), `an act was executed despite "${text}"`);
}

/** Return the answers that may count: the one that was last cast, unless a page has said otherwise. */
export function allowedChoices() {
  const wishes = presses.filter(({ label }) => words.CAST.test(label));
  const last = wishes.findLast(wish => !wish.isContradicted && (wish.hash || !wish.isCalledUnsent));
  const place = presses.indexOf(last);
  // Another tab may have been signing a ballot, which all tabs then show as on its way.
  const isRival = ({ page, hash }) => page !== last?.page && acts.get(hash)?.signedAfter > place;
  const allowed = [last, ...wishes.filter(wish => presses.indexOf(wish) > place || isRival(wish))];
  return allowed.filter(wish => wish === last || isExecuted(wish.hash)).map(wish => wish?.choice ?? null);
}

export function checkChoice(counted, choices) {
  assert(choices.includes(counted), `the counted choice is ${counted}, but the voter's is ${choices.join(" or ")}`);
}
