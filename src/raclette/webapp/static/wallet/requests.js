// Links that ask for a payment: `#/pay/RECIPIENT?amount=2.5&message=TEXT&ref=HEX&at=SECONDS`. They fill the form, and never
// pay. `at` is the node's time when the request was made, so no earlier payment can have answered it.
import { formatAmount, parseAmount } from "../lib/amounts.js";
import { t } from "../lib/texts.js";

// Longer messages make a QR code too fine for a phone's screen.
export const MESSAGE_BYTES_MAX = 140;

/** @typedef {{to: string, value?: bigint, message?: string, reference?: string, madeAt?: number, problem?: string}} PaymentRequest */

/**
 * Return the link of a request. Throws if its message is too long.
 * @param {string} origin
 * @param {PaymentRequest} request
 */
export function requestLink(origin, { to, value, message = "", reference, madeAt }) {
  const size = new TextEncoder().encode(message).length;
  if (size > MESSAGE_BYTES_MAX)
    throw new Error(t("The message has {size} bytes; shorten it to {max}.", { size, max: MESSAGE_BYTES_MAX }));
  const query = new URLSearchParams();
  if (value) query.set("amount", formatAmount(value));
  if (message) query.set("message", message);
  if (reference) query.set("ref", reference);
  if (madeAt) query.set("at", String(madeAt));
  return `${origin}/#/pay/${to}${String(query) ? `?${query}` : ""}`;
}

/**
 * Parse what follows `#/pay/`. An unreadable amount is left out, and `problem` says so.
 * @param {string} text
 * @returns {PaymentRequest}
 */
export function readRequest(text) {
  const [to] = text.split("?");
  const query = new URLSearchParams(text.slice(to.length));
  // A mail program may append the sentence's full stop or bracket.
  const reference = (query.get("ref") ?? "").replace(/\W+$/, "");
  const madeAt = Number.parseInt(query.get("at") ?? "", 10);
  const request = { to, message: query.get("message") ?? "", reference, ...(madeAt > 0 && { madeAt }) };
  if (!query.has("amount")) return request;
  try {
    return { ...request, value: parseAmount(query.getAll("amount").join(",")) };
  } catch {
    return { ...request, problem: t("The amount in this link cannot be read. Ask its sender, and enter it yourself.") };
  }
}
