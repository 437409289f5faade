// The field for an amount, which asks when its text can mean two.
import { COIN } from "../lib/amounts.js";
import { field } from "../lib/components.js";
import { h } from "../lib/dom.js";
import { coins, editableAmount, payable, readAmounts } from "../lib/local-amounts.js";
import { t } from "../lib/texts.js";

/**
 * Return the field and a function that reads it in wei. That throws, and offers both readings, for an ambiguous text.
 * @param {{value?: bigint, autofocus?: boolean, hint?: string | false, label?: string, isOptional?: boolean}} options
 */
export function amountField({ value, autofocus, hint, label = t("Amount"), isOptional }) {
  const choices = h(".stack.tight", { role: "group", "aria-label": t("Possible amounts") });
  const attributes = { name: "amount", inputmode: "decimal", placeholder: "0", autofocus };
  const element = field(label, { ...attributes, oninput: () => choices.replaceChildren() }, hint);
  const input = element.querySelector("input");
  element.classList.add("amount");
  input.value = value ? editableAmount(value) : "";

  /** @param {bigint} wei */
  function choice(wei) {
    const onclick = () => {
      input.value = editableAmount(wei);
      input.focus();
      choices.replaceChildren();
      input.form.requestSubmit();
    };
    const whole = wei / COIN;
    const exact = coins(wei, String(whole));
    const text = wei % COIN ? t("{amount} (less than {limit})", { amount: coins(wei), limit: whole + 1n }) : exact;
    return h("button.secondary", { type: "button", onclick }, text);
  }

  function read() {
    if (isOptional && !input.value.trim()) return 0n;
    const readings = readAmounts(input.value);
    if (readings.length === 1) return payable(readings[0]);
    choices.replaceChildren(...readings.map(choice));
    throw new Error(
      t("“{value}” may have decimals or thousands. Choose the amount that you mean.", { value: input.value.trim() }),
    );
  }

  return { elements: [element, choices], read };
}
