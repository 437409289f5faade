// The organiser's forms that extend and cancel an election, and the phases that allow each act.
import { banner, field } from "../lib/components.js";
import { h } from "../lib/dom.js";
import { t } from "../lib/texts.js";
import * as actions from "./actions.js";
import { demand } from "./belenios/group.js";
import { button, isOpen, tick, when } from "./parts.js";
import { submit } from "./sending.js";

export const NO_CORRECTIONS = t(
  "This chain cannot remove voters, extend or cancel: its genesis lacks “corrections”, which new chains have.",
);
const DAY_S = 86_400;

/**
 * Return the field `end` for a date and time.
 * @param {string} label
 * @param {Date} date
 */
export function endField(label, date) {
  const value = new Date(date.getTime() - 60_000 * date.getTimezoneOffset()).toISOString().slice(0, 16);
  const hint = t("In your time zone, {timeZone}.", { timeZone: Intl.DateTimeFormat().resolvedOptions().timeZone });
  return field(label, { name: "end", type: "datetime-local", value }, hint);
}

/**
 * Return whether the election's phase still allows an organiser's act of this kind.
 * @param {string} kind
 * @param {{phase: string, trustees: {decrypted: boolean}[]}} status
 */
export function isStillPossible(kind, status) {
  const isClosed = status.phase === "closed";
  if (kind === "restart") return status.phase === "ceremony";
  if (kind === "result") return isClosed;
  if (kind === "cancellation" && isClosed) return !status.trustees.some(one => one.decrypted);
  return kind !== "opening" && isOpen(status);
}

/**
 * Return the buttons that fit the election's phase.
 * @param {import("../lib/outbox.js").Key} key
 * @param {() => {id: string, phase: string, closes_at: number, voted: number, trustees: {decrypted: boolean}[]}} current
 * @param {(headline: string, label: string, work: (values: Record<string, string>) => unknown, ...content: unknown[]) => void} confirm
 */
export function correctionButtons(key, current, confirm) {
  function extend() {
    const { id, closes_at: before } = current();
    confirm(
      t("Extend the voting"),
      t("Extend"),
      ({ end }) => {
        const closes = Math.floor(new Date(end).getTime() / 1000);
        demand(closes > before, t("The new end must be after {time}.", { time: when(before) }));
        demand(isOpen(current()), t("Voting has ended, so it cannot be extended."));
        return submit(key, { kind: "extension", election: id }, () => actions.extend(id, closes));
      },
      h(
        "p",
        t("It now ends on {time}. The public page shows the change; tell the voters yourself.", { time: when(before) }),
      ),
      endField(t("New end"), new Date(1000 * (before + DAY_S))),
    );
  }

  function cancel() {
    const consent = t("No ballot is to be counted");
    confirm(
      t("Cancel this election?"),
      t("Cancel for good"),
      ({ isSure }) => {
        demand(isSure, t("Tick “{consent}”, or close this sheet.", { consent }));
        const { id } = current();
        return submit(key, { kind: "cancellation", election: id }, () => actions.cancel(id));
      },
      banner("bad", [
        t("It has {count} ballot.|It has {count} ballots.", { count: current().voted }),
        " ",
        t("This cannot be undone, and the public page shows it."),
      ]),
      tick(consent, { name: "isSure" }),
    );
  }

  const status = current();
  return [
    isOpen(status) && button(t("Extend the voting"), extend),
    isStillPossible("cancellation", status) && button(t("Cancel the election"), cancel),
  ];
}
