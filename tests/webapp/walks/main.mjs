// One seeded walk of a person through the pages. It prints its steps, and exits with 1 if an invariant is broken.
import assert from "node:assert/strict";
import { plan } from "../../../tools/crowd/visitors/plan.mjs";
import { pick, random, weighted } from "./chance.mjs";
import { pass, sleep } from "./clock.mjs";
import * as invariants from "./invariants.mjs";
import { note, steps } from "./log.mjs";
import { CONDITIONS, control, setCondition } from "./network.mjs";
import { isSubmit, labelOf, Tab, tabs, textOf } from "./tab.mjs";
import { ENTRIES, FACTS, HOMEWARD, ONWARD, OTHER_ACCOUNT } from "./wording.mjs";

const STEPS = 120;
const PAUSES_MS = [0, 50, 400, 400, 1000, 3000];
// Longer than the longest delay of a request and the slowest poll together.
const HEALING_MS = 65_000;
// The weight of pressing nothing while the page works.
const PATIENCE = 20;
const HOMEWARD_PRESSES_MAX = 6;
// Whether the person repeats each press in the other tab.
const IS_DOUBLING = plan.seed % 3 === 1;
const wait = milliseconds => pass(milliseconds, invariants.readPages);
let tab = new Tab(invariants.noteWrite);
// A trustee writes the secret down.
let secret = "";

function fillIn(form) {
  for (const input of [...form.elements].filter(one => !one.value)) {
    const { name } = input.attributes;
    input.value = name === "secret" ? secret : (ENTRIES[name]?.() ?? "");
    if (input.value) input.fire("input");
  }
}

function weightOf(one) {
  if (OTHER_ACCOUNT.test(labelOf(one))) return 0;
  if (one.localName === "input") return one.checked ? 1 : 8;
  if (isSubmit(one)) return one.closest("form").querySelector(".problem")?.textContent ? 4 : 16;
  if (ONWARD.test(labelOf(one))) return 12;
  return labelOf(one) === "Close" ? 4 : 1;
}

function press(chosen) {
  if (isSubmit(chosen)) fillIn(chosen.form);
  invariants.press(tab, chosen);
}

async function pressAny() {
  secret = tab.document.querySelector(".large-code code")?.textContent ?? secret;
  const chosen = weighted([
    [null, tab.shown(".spinner").length && PATIENCE],
    ...tab.controls().map(one => [one, weightOf(one)]),
  ]);
  if (!chosen) return;
  const label = labelOf(chosen);
  press(chosen);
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
    [changeNetwork, 10],
    [reload, 6],
    [outlastConsent, 2],
  ];
  if (IS_DOUBLING) switchTab();
  await wait(2000);
  assert(tab.controls().length, "the page has not loaded");
  changeNetwork();
  for (let step = 0; step < STEPS; step++) {
    await weighted(moves)();
    await wait(pick(PAUSES_MS));
    invariants.checkWaitingActIsNamed();
  }
  setCondition("sound");
  await wait(HEALING_MS);
  for (tab of tabs) await goHome();
  await wait(HEALING_MS / 2);
  for (tab of tabs) await checkReloadShowsTheSame();
  invariants.checkExecutions();
  if (plan.role === "voter") invariants.checkChoice(await control("walk_count"));
}

function end(error) {
  const screens = tabs.map(one => `${one.name} shows: ${textOf(one.document.body)}`);
  const verdict = error ? [...screens, `Broken: ${error.stack}`] : [`Executed acts: ${invariants.executed().length}`];
  process.stdout.write(`${[...steps, ...verdict].join("\n")}\n`, () => process.exit(error ? 1 : 0));
}

// A browser only logs a request that fails where no code awaits it.
process.on("unhandledRejection", error => error.constructor.name === "Unreachable" || end(error));
walk().then(end, end);
