// What the people do in each scene.
import { setTimeout as sleep } from "node:timers/promises";
import { count, figures, now, times } from "./figures.mjs";
import { plan } from "./plan.mjs";
import { Visitor } from "./visitor.mjs";

// The time that a person takes to read a ballot, and any other screen.
const BALLOT_MS = 5000;
const GLANCE_MS = 1000;
const WATCHERS_ONE_IN = 10;

const visitors = plan.people.map(person => new Visitor(person));
const noteFailure = error => count(figures.problems, error.message);

/** Start `act(number)` once in each of `total` equal parts of a time, at a random moment, and wait for all. */
function spread(total, seconds, act) {
  const start = async (_, number) => {
    await sleep((1000 * seconds * (number + Math.random())) / total);
    await act(number).catch(noteFailure);
  };
  return Promise.all(Array.from({ length: total }, start));
}

async function timeUntilShown(visitor, text) {
  const start = now();
  await visitor.sees(text);
  times.shown.push(now() - start);
}

async function vote(number) {
  const voter = visitors[number];
  const { url, ballot } = voter.person;
  await voter.open(url, "Fingerprint of this election");
  await sleep(BALLOT_MS);
  voter.document.querySelector("form input").checked = true;
  // A reference up to 0.19 casts at once. BALLOT_MS includes the check, so that both get the same load.
  if (voter.document.body.textContent.includes("Check my choice")) voter.press("Check my choice");
  voter.press("Cast my vote");
  await timeUntilShown(voter, "Your vote is recorded");
  if (number % WATCHERS_ONE_IN) return;
  await sleep(GLANCE_MS);
  await voter.open(url.replace(/\/vote\b.*/, `#${ballot.receipt}`), "The ballot with this receipt is recorded");
}

async function pay(payer, payee, amount) {
  payer.window.location.hash = `#/pay/${payee.person.name}?amount=${amount}`;
  payer.document.fire("hashchange");
  await sleep(GLANCE_MS);
  payer.press("Preview");
  await payer.sees("Balance after");
  await sleep(GLANCE_MS);
  payer.press("Pay");
  const arrival = timeUntilShown(payee, `+${amount}`).catch(noteFailure);
  await payer.sees("Done");
  payer.press("Done");
  await arrival;
}

/** Count the pages that show an error, since a page whose polls fail may cost the node less. */
export function noteShownErrors() {
  for (const { document } of visitors) {
    const banner = document.querySelector(".banner.bad");
    if (banner) count(figures.problems, `at the end, a page shows: ${banner.textContent}`);
  }
}

export async function voters() {
  figures.planned = plan.size;
  await Promise.all([spread(plan.size, plan.within, vote), sleep(1000 * (plan.within + plan.stay))]);
}

export async function wallets() {
  figures.planned = Math.ceil(plan.rate * plan.stay);
  await spread(plan.size, plan.within, number => visitors[number].open(plan.people[number].url, "Activity"));
  // Members pay in turn, each one payment at a time. The amount tells a payee's payments apart.
  const lastPayments = new Map();
  await spread(figures.planned, plan.stay, number => {
    const payer = visitors[number % plan.size];
    const payee = visitors[(number + Math.floor(plan.size / 2)) % plan.size];
    const amount = `${1 + Math.floor(number / plan.size)}.25`;
    const payment = Promise.allSettled([lastPayments.get(payer)]).then(() => pay(payer, payee, amount));
    lastPayments.set(payer, payment);
    return payment;
  });
}
