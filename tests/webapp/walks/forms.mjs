// What the person types into forms, and the transfer that this asks for.
import assert from "node:assert/strict";
import { plan } from "../../../tools/crowd/visitors/plan.mjs";
import { random } from "./chance.mjs";
import { note } from "./log.mjs";
import { labelOf } from "./tab.mjs";
import { COPY_CODE, ENTRIES } from "./wording.mjs";

const EDIT_SHARE = 0.5;
const touchedForms = new WeakSet();
// By sheet: the transfer of which the person last asked for a preview.
const previews = new WeakMap();
let secret = "";

/** Write a trustee's secret or the voting code down, if the page shows it. */
export function readSecret(tab) {
  const copy = tab.controls().find(one => COPY_CODE.test(labelOf(one)));
  const code = copy?.parentNode.firstChild ?? tab.document.querySelector(".large-code code");
  secret = code?.textContent ?? secret;
}

const valuesOf = form => Object.fromEntries([...form.elements].map(input => [input.attributes.name, input.value]));

/** A payment's form that comes with an amount has all that the link has requested. */
function checkRequest(form) {
  const { to, amount, message } = valuesOf(form);
  if (!to || !amount) return;
  assert.deepEqual({ to, amount: Number(amount), message }, plan.request, "the form differs from the link's request");
}

/** Fill a form's empty fields, and edit some of the others. */
export function fillIn(form) {
  if (!touchedForms.has(form)) checkRequest(form);
  touchedForms.add(form);
  for (const input of form.elements) {
    const { name } = input.attributes;
    const text = ["secret", "credential"].includes(name) ? secret : ENTRIES[name]?.();
    if (text === undefined || (input.value && random() > EDIT_SHARE)) continue;
    note(`type ${JSON.stringify(text)} as ${name}`);
    input.value = text;
    input.fire("input");
  }
  if (!form.elements.amount) return;
  const { to = "reserve", amount, message = "" } = valuesOf(form);
  previews.set(form.closest("dialog"), { to: plan.addresses[to] ?? to, amount: Number(amount), message });
}

/** Return the recipient, amount and message that a form confirms: a preview's, or a conversation's. */
export function transferOf(tab, form) {
  if (tab.sheet) return previews.get(tab.sheet);
  return { to: tab.window.location.hash.split("/").at(-1), amount: 0, message: form.elements.text.value };
}
