// The frame of the election pages, and the components that several of them show.
import { banner, facts } from "../lib/components.js";
import { fill, h } from "../lib/dom.js";
import { icon } from "../lib/icons.js";
import { languageSwitch } from "../lib/languages.js";
import { call } from "../lib/rpc.js";
import { formatShare, language, number, rich, t } from "../lib/texts.js";
import { trouble } from "./polling.js";

const PHASES = { ceremony: t("Being prepared"), voting: t("Open"), closed: t("Closed"), counted: t("Counted"), void: t("Void"), cancelled: t("Cancelled") };
const rehearsal = h(".stack", { hidden: true });
const role = h("span.muted");
export const content = h(".stack");
// `sending.js` fills these three.
export const notices = h(".stack.screen", { role: "status" });
export const failures = h(".stack.screen", { role: "status" });
export const actBanner = h(".stack.screen", { role: "status" });
export const root = h("main.page.stack",
  h("header.spread.screen", h("a.brand", { href: "/elections" }, h("img", { src: new URL("../icon.svg", import.meta.url), alt: "" }), t("Elections")), role),
  !isSecureContext && banner("warn", [h("b", t("Not for real elections."), " "), t("This connection is not encrypted, so others in this network can change the page and read your choice.")]),
  rehearsal, trouble, notices, failures, h("div", content), actBanner, languageSwitch());

export { number };
export const when = (seconds, { locale } = language) => new Date(1000 * seconds).toLocaleString(locale, { day: "numeric", month: "long", year: "numeric", hour: "2-digit", minute: "2-digit", timeZoneName: "short" });
export const pathOf = (status, page) => `/elections/${status.id}${page ? `/${page}` : ""}`;
export const isWeighted = status => status.weight !== status.voters;
export const isOpen = status => ["ceremony", "voting"].includes(status.phase);
export const isUncounted = status => ["void", "cancelled"].includes(status.phase);
export const phasePill = ({ phase }) => h(phase === "voting" ? "span.pill.good" : "span.pill", PHASES[phase]);
export const card = (title, ...children) => h("section.card.stack", title && h("h2", title), children);
export const button = (label, onclick, picture) => h("button.secondary", { type: "button", onclick, "data-key": label }, picture && icon(picture), label);
export const textButton = (label, onclick) => h("button.link", { type: "button", onclick, "data-key": label }, label);
export const tick = (label, attributes) => h("label.choice", h("input", { type: "checkbox", ...attributes }), h("span", label));
export const publicLink = (status, label = t("Open the election's page")) => h("a.secondary", { href: pathOf(status) }, label);
export const linesOf = text => text.split(/[\r\n]+/).map(line => line.replace(/\s+/g, " ").trim()).filter(Boolean);

/** Name the reader's role in the header. The organiser's and the public page are wide. */
export function frame(label, isWide) {
  fill(role, label);
  document.body.classList.toggle("wide", Boolean(isWide));
}

/** Mark the page, also in print, if the organiser is a sample account. */
export async function markSample(organiser) {
  if (!(await call("page_isSample", organiser))) return;
  fill(rehearsal, banner("warn", [h("b", t("Not for real elections."), " "), t("The organiser is a sample account. Its key is public, so anyone can add voters or replace links.")]));
  rehearsal.hidden = false;
}

let shown, lastId = 0;

/** Show what `build` returns, unless the screen `key` is shown: polling must not reset a form. The first heading gets the focus. */
export function show(key, build) {
  if (key === shown) return;
  shown = key;
  content.replaceChildren(...h("div", build()).childNodes);
  document.title = `${content.querySelector("h1").textContent} · Raclette`;
  (content.querySelector(".outcome h2") ?? content.querySelector("h1")).focus({ preventScroll: true });
  scrollTo(0, 0);
}

export const title = text => h("h1.text", { tabindex: -1 }, text);
export const heading = status => h(".stack.tight.heading",
  h(".spread", h("small", isOpen(status) ? t("Ends {time}", { time: when(status.closes_at) }) : t("Ended {time}", { time: when(status.closes_at) })), phasePill(status)),
  title(status.title), status.description && h("p.muted.text", status.description));

/** Return a card that states one outcome. `picture` is an icon's name with its colour, such as "check.good"; null is a spinner. */
export const outcome = (picture, headline, text, ...more) => card(null, h(".stack.tight.centre.outcome",
  picture ? h(`.badge.large.${picture.split(".")[1] ?? ""}`, icon(picture.split(".")[0])) : h(".spinner"), h("h2", { tabindex: -1 }, headline), h("p.muted", text)), more);

/** Return a label, a `textarea` or `select`, and a hint, laid out as `field` does. */
export function labelled(label, control, hint) {
  control.id = `control-${++lastId}`;
  if (hint) control.setAttribute("aria-describedby", `${control.id}-hint`);
  return h(".field", h("label", { for: control.id }, label), control, hint && h("small", { id: `${control.id}-hint` }, hint));
}

export { minorForm } from "../lib/components.js";

export function ruleOf({ min, max, blank }) {
  if (min === max) return blank ? t("Choose one, or vote blank.|Choose {count}, or vote blank.", { count: max }) : t("Choose one.|Choose {count}.", { count: max });
  if (min) return blank ? t("Choose {min} to {max}, or vote blank.", { min, max }) : t("Choose {min} to {max}.", { min, max });
  return blank ? t("Choose up to {max}, or vote blank.", { max }) : t("Choose up to {max}.", { max });
}

/** Return the sentence that says which trustees could read a ballot. */
export function readers({ threshold, trustees }) {
  const names = trustees.flatMap(({ name }, i) => [i > 0 && ", ", h("bdi", name)]);
  if (trustees.length === 1) return rich("The only trustee ({names}) could read it alone, which is weaker than with several trustees.", { names });
  if (threshold === 1) return rich("Each of the trustees ({names}) could read it alone, which is weaker than needing several.", { names });
  if (threshold === trustees.length) return rich("All {threshold} trustees ({names}) together could read it.", { threshold, names });
  return rich("Any {threshold} of the {total} trustees ({names}) together could read it.", { threshold, total: trustees.length, names });
}

export const turnout = status => h(".stack.tight",
  h(".spread.baseline", h("p", rich("{voted} of {voters} voted", { voted: h("b.figure", number(status.voted)), voters: number(status.voters) })), h("b.share", isWeighted(status) ? t("{share} by heads", { share: formatShare(status.voted, status.voters) }) : formatShare(status.voted, status.voters))),
  h("progress", { max: status.voters || 1, value: status.voted, "aria-hidden": "true" }));

/** Return the figures that show what the organiser has changed. */
export const record = (status, electorateLines) => facts(
  isWeighted(status) && [t("Weight that voted"), `${t("{part} of {total}", { part: number(status.voted_weight), total: number(status.weight) })} (${formatShare(status.voted_weight, status.weight)})`],
  ...electorateLines,
  [t("Minimum of ballots"), number(status.minimum)], [t("Ballots cast again"), number(status.ballots - status.voted)],
  [t("Late voters"), number(status.late)], [t("Replaced links"), number(status.replaced)], [t("Removed voters"), number(status.removed ?? 0)],
  status.extended_from && [t("Extended from"), when(status.extended_from)], !isOpen(status) && [t("Closed early"), status.closed_early ? t("Yes") : t("No")]);

/** Return the trustees with their fingerprints and progress. `extra(trustee, place)` adds to a row. */
export function trusteeList(status, extra = () => null) {
  const state = ({ rounds, decrypted }) => (decrypted ? h("span.pill.good", t("Decrypted"))
    : !status.election ? h(rounds ? "span.pill.good" : "span.pill", rounds ? t("Step {number} of {total}", { number: rounds, total: status.rounds }) : t("Not joined"))
      : status.phase !== "voting" && !isUncounted(status) && h("span.pill", t("Missing")));
  return h("ul.entries", status.trustees.map((one, i) =>
    h("li", h("span.about", h("b.text", one.name), one.fingerprint && h("code", one.fingerprint)), extra(one, i + 1), state(one))));
}

export const caution = text => text && banner("warn", text);

/** Return the notice of an election that is void or cancelled. */
export const voidNotice = status => (status.phase === "cancelled"
  ? outcome("alert.bad", t("This election is cancelled"), t("The organiser has cancelled it. The ballots stay encrypted, and there is no count."))
  : tooFewNotice(status));

const tooFewNotice = status => outcome("alert.bad", t("This election is void"), status.election
  ? [t("It ended with {count} ballot, below its minimum of {minimum}.|It ended with {count} ballots, below its minimum of {minimum}.", { count: status.voted, minimum: number(status.minimum) }),
    " ", t("The ballots stay encrypted, and there is no count.")]
  : t("It ended before the trustees had made its key."));
