// The public page's list of receipts. It needs the whole roll, so during voting it is read only on request.
import { fill, h } from "../lib/dom.js";
import { number, t } from "../lib/texts.js";
import { pagesAt } from "./chain.js";
import { isOpen, textButton } from "./parts.js";
import { rereader } from "./polling.js";

const FIRST_VOTERS = 500;
const MORE_VOTERS = 2000;

/** @typedef {{phase: string, voters: number, voted: number, ballots: number}} Status */

/**
 * Return the list's `element`, and `update`, which each poll calls.
 * @param {string} marked the receipt to highlight
 * @param {() => void} refresh starts a poll
 */
export function receiptList(marked, refresh) {
  const element = h(".stack.tight");
  const reread = rereader();
  let wanted = FIRST_VOTERS;
  let requests = 0;

  function request(more = 0) {
    wanted += more;
    requests += 1;
    refresh();
  }

  /** @param {Status} status */
  async function read(status) {
    const voters = await pagesAt(status, "voters", wanted);
    const receipts = voters.flatMap(voter => voter.receipt ?? []).sort();
    return { receipts, ballots: status.ballots, hasMore: voters.length < status.voters };
  }

  /** @param {Status} status */
  async function update(status) {
    if (!status.voted) return fill(element, h("small", t("No ballots yet.")));
    const offer = textButton(t("List the current receipts"), () => request());
    if (isOpen(status) && !requests) return fill(element, offer);
    const { receipts, ballots, hasMore } = await reread([requests, isOpen(status)], () => read(status));
    const counts = { count: number(receipts.length), voted: number(status.voted) };
    const rows = receipts.map(text => h("li", h("code", text === marked ? h("mark", text) : text)));
    fill(
      element,
      h("small", t("Each voter's last ballot: {count} of {voted}", counts)),
      rows.length > 0 && h("ul.receipts", { tabindex: 0, "aria-label": t("Receipts"), "data-key": "receipts" }, rows),
      ballots !== status.ballots && offer,
      hasMore && textButton(t("Show more"), () => request(MORE_VOTERS)),
    );
  }

  return { element, update };
}
