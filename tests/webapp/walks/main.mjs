// One seeded walk of a person through the pages. It prints its steps, and exits with 1 if an invariant is broken.
// OMISSIONS.md lists what it leaves out.
import assert from "node:assert/strict";
import { plan } from "../../../tools/crowd/visitors/plan.mjs";
import { pick, random, weighted } from "./chance.mjs";
import { after, pass, sleep } from "./clock.mjs";
import { fillIn, readSecret } from "./forms.mjs";
import * as invariants from "./invariants.mjs";
import { note, steps } from "./log.mjs";
import { CONDITIONS, control, makeBlock, setCondition } from "./network.mjs";
import { isSubmit, labelOf, Tab, tabs, textOf } from "./tab.mjs";
import {
  CAST,
  CHANGED_VOTE,
  FACTS,
  HOMEWARD,
  JOIN,
  KEEP,
  ONWARD,
  OTHER_ACCOUNT,
  RARE,
  REMOVE_CODE,
  SIGN_IN,
} from "./wording.mjs";

const STEPS = 150;
const PAUSES_MS = [0, 50, 400, 400, 1000, 3000];
// Longer than the longest delay of a request and the slowest poll together.
const HEALING_MS = 65_000;
// The weight of pressing nothing while the page works.
const PATIENCE = 20;
const HOMEWARD_PRESSES_MAX = 6;
// The shares of confirmations before which the network stalls, or begins to hinder transactions.
const STALL_SHARE = 0.3;
const HINDERED_SHARE = 0.6;
const HINDRANCES = ["stalling transactions", "stalling transactions", "losing answers", "overloaded", "stalled"];
// The step from which the organiser may close the voting, if the walk is a voter's.
const CLOSING_STEP = plan.role === "voter" && plan.seed % 2 ? STEPS / 2 : Infinity;
// Whether the person repeats each press in the other tab.
const IS_DOUBLING = plan.seed % 3 === 1;
// Whether a doubling newcomer begins with a race of both tabs, which random presses rarely make.
const IS_RACING = plan.role === "newcomer" && plan.seed % 9 === 4;
const wait = milliseconds => pass(milliseconds, invariants.readPages);
let tab = new Tab(invariants.noteWrite);
let step = 0;

function weightOf(one) {
  if (OTHER_ACCOUNT.test(labelOf(one))) return 0;
  if (RARE.test(labelOf(one))) return 40;
  if (one.localName === "input") return one.checked ? 1 : 8;
  if (isSubmit(one)) return one.closest("form").querySelector(".problem")?.textContent ? 4 : 16;
  if (ONWARD.test(labelOf(one))) return 12;
  return labelOf(one) === "Close" || KEEP.test(labelOf(one)) ? 4 : 1;
}

function prepare(chosen) {
  if (isSubmit(chosen) && !chosen.hasAttribute("aria-disabled")) fillIn(chosen.form);
}

function press(chosen) {
  prepare(chosen);
  invariants.press(tab, chosen);
}

/** Confirm an act on a connection that has already stalled, lose patience, and reload. Return it if it is unsent. */
async function confirmInStall(chosen) {
  const { form } = chosen;
  setCondition("stalled");
  const pressed = invariants.press(tab, chosen);
  await wait(pick(PAUSES_MS));
  const isUnsent = !pressed.hash && !form?.querySelector(".problem").textContent;
  setCondition("sound");
  reload();
  await wait(2000);
  const signIn = tab.controls().find(one => SIGN_IN.test(labelOf(one)));
  if (signIn) press(signIn);
  await wait(2000);
  if (!isUnsent) return null;
  invariants.checkUnsentActIsNamed(tab, pressed);
  return pressed;
}

/** Join in both tabs while transactions stall: under an odd seed at once, otherwise after the first tab has signed. */
async function joinInBothTabs() {
  setCondition("stalling transactions");
  for (const pause of [plan.seed % 2 ? 0 : 400, 1000]) {
    press(tab.controls().find(one => JOIN.test(labelOf(one))));
    await wait(pause);
    switchTab();
  }
  invariants.checkOneJoining();
}

async function closeVoting() {
  await makeBlock(); // the block of the closing would hide a pooled ballot from the walk
  if (await control("walk_close")) note("the organiser closes the voting");
}

async function pressAny() {
  readSecret(tab);
  const chosen = weighted([
    [null, tab.shown(".spinner").length && PATIENCE],
    ...tab.controls().map(one => [one, weightOf(one)]),
  ]);
  if (!chosen) return;
  const label = labelOf(chosen);
  prepare(chosen);
  if (step >= CLOSING_STEP && isSubmit(chosen) && random() < 0.5) after(pick(PAUSES_MS), closeVoting);
  if (invariants.titleOf(tab, chosen)) {
    if (random() < STALL_SHARE) return confirmInStall(chosen);
    if (random() < HINDERED_SHARE) setCondition(pick(HINDRANCES));
  }
  invariants.press(tab, chosen);
  if (!IS_DOUBLING) return;
  await wait(pick(PAUSES_MS));
  switchTab();
  const twin = tab.controls().find(one => labelOf(one) === label);
  if (twin) press(twin);
}

function reload() {
  note(`${tab.name}: reload`);
  tab.window.location.reload();
}

async function openLinkInOutage() {
  setCondition(pick(["down", "overloaded"]));
  note(`${tab.name}: open the link`);
  tab.openLink();
  await wait(pick([50, 400, 3000]));
  setCondition("sound");
}

function goBack() {
  note(`${tab.name}: back`);
  tab.history.back();
}

function switchTab() {
  if (tabs.length === 1) note("a second tab opens");
  tab = tabs.find(other => other !== tab) ?? new Tab(invariants.noteWrite);
}

function changeNetwork() {
  setCondition(pick(Object.keys(CONDITIONS)));
}

function outlastConsent() {
  note("the device sleeps for six minutes");
  sleep(360_000);
}

async function goHome() {
  for (let count = 0; count < HOMEWARD_PRESSES_MAX; count++) {
    const chosen = pick(tab.controls().filter(one => HOMEWARD.test(labelOf(one))));
    if (!chosen) return;
    press(chosen);
    await wait(5000);
  }
}

/** Open the link, and press in turn those of the labels that it offers. */
async function followLink(labels) {
  tab.openLink();
  for (const label of labels) {
    await wait(1000);
    const chosen = tab.controls().find(one => labelOf(one).startsWith(label));
    if (chosen) press(chosen);
  }
  await wait(5000);
}

/** Abandon a ballot if the voting is open. Its notice outlasts the closing, also without the voting code. */
async function abandonBallot() {
  await followLink([]);
  const other = tab;
  switchTab();
  await followLink(CHANGED_VOTE.slice(0, -1));
  const cast = tab.controls().find(one => CAST.test(labelOf(one)));
  if (!cast) return;
  const removal = other.controls().find(one => REMOVE_CODE.test(labelOf(one)));
  if (removal && plan.seed % 4 === 0) invariants.press(other, removal);
  const unsent = await confirmInStall(cast);
  if (!unsent) return;
  await closeVoting();
  await followLink([]);
  invariants.checkUnsentActIsNamed(tab, unsent);
}

async function checkCount() {
  const choices = invariants.allowedChoices(); // the abandoned ballot must not change them
  await abandonBallot();
  invariants.checkChoice(await control("walk_count"), choices);
}

async function checkReloadShowsTheSame() {
  const facts = async () => {
    await goHome();
    return tab.shown(...FACTS).map(textOf);
  };
  const before = await facts();
  reload();
  await wait(5000);
  assert.deepEqual(before, await facts());
}

async function walk() {
  const moves = [
    [pressAny, 70],
    [switchTab, 30 * random()],
    [changeNetwork, 6],
    [() => setCondition("sound"), 6],
    [reload, 3],
    [openLinkInOutage, 3],
    [goBack, 3],
    [outlastConsent, 2],
  ];
  if (IS_DOUBLING) switchTab();
  await wait(2000);
  assert(tab.controls().length, "the page has not loaded");
  if (IS_RACING) await joinInBothTabs();
  await pick([changeNetwork, openLinkInOutage])();
  for (; step < STEPS; step++) {
    await weighted(moves)();
    await wait(pick(PAUSES_MS));
    invariants.checkWaitingActIsNamed();
  }
  setCondition("sound");
  await wait(HEALING_MS);
  for (tab of tabs) await goHome();
  // The count reveals only the last ballot, which random presses rarely make one with a changed answer.
  if (plan.role === "voter" && plan.seed % 4 === 2) await followLink(CHANGED_VOTE);
  await wait(HEALING_MS / 2);
  for (tab of tabs) await checkReloadShowsTheSame();
  invariants.checkExecutions();
  if (plan.role === "voter") await checkCount();
}

function end(error) {
  const screens = tabs.map(one => `${one.name} shows: ${textOf(one.document.body)}`);
  const verdict = error ? [...screens, `Broken: ${error.stack}`] : [`Executed acts: ${invariants.executed().length}`];
  process.stdout.write(`${[...steps, ...verdict].join("\n")}\n`, () => process.exit(error ? 1 : 0));
}

// A browser only logs a request that fails where no code awaits it.
process.on("unhandledRejection", error => error.constructor.name === "Unreachable" || end(error));
walk().then(end, end);
