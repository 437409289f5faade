// The organiser's form that corrects a voter's name and address.
import { field } from "../lib/components.js";
import { t } from "../lib/texts.js";
import { demand } from "./belenios/group.js";
import { bySecret, described, identity, isNewAddress, setDetails } from "./details.js";
import { isAddress, mailbox } from "./lists/layout.js";
import { forgetDrafts } from "./mail.js";
import { minorForm, tick } from "./parts.js";
import { changeRoster, replaceLink } from "./roster.js";

/** @import {Details, Link, Voter} from "./details.js" */

/**
 * Store the details of the voter with this link. Throws if they are invalid or another voter's.
 * @param {{uuid: string}} status
 * @param {Link} link
 * @param {Details} details
 */
function correct(status, link, details) {
  demand(details.name || details.email, t("Enter a name or a mail address."));
  changeRoster(status, (/** @type {Voter[]} */ roster) => {
    const voter = bySecret(roster).get(link.secret);
    if (!voter) throw new Error(t("This link was removed"));
    const isValid = !details.email || details.email === voter.email || isAddress(details.email);
    demand(isValid, t("{email} is not one valid mail address.", { email: details.email }));
    const isTaken = roster.some(other => other !== voter && identity(other) === identity(details));
    demand(!isTaken, t("{name} is another voter already.", { name: described(details) }));
    if (isNewAddress(voter, details.email)) forgetDrafts(status, voter.links);
    setDetails(voter, details);
  });
}

/**
 * Throw the error of a replacement again, with its consequence.
 * @param {Error} error
 * @returns {never}
 */
function warnOfOldLink(error) {
  throw new Error(`${t("The address is saved, but the old link may still vote. Replace it.")} ${error.message}`);
}

/**
 * Return the consequence of a link's replacement or removal that was not sent; null if the link is invalid by now.
 * @param {string} account
 * @param {Voter[]} roster
 * @param {Map<string, unknown>} enrolled
 */
export function oldLinkWarning(account, roster, enrolled) {
  if (!enrolled.has(account)) return null;
  const voter = roster.find(({ links }) => links.some(link => link.account === account));
  return voter ? t("The old link of {name} is still valid.", { name: voter.name || voter.email }) : "";
}

/**
 * Return the form, in which a changed address offers to replace an unused link. `requireSaved()` returns the voter,
 * and throws if the fields were edited: mail would go to the old address.
 * @param {unknown} key
 * @param {{uuid: string}} status
 * @param {{voter: Voter, link: Link, isUsed: boolean}} shown
 * @param {(voter: Voter, link: Link) => Promise<void>} onSaved gets the corrected voter and the valid link
 */
export function detailsForm(key, status, { voter, link, isUsed }, onSaved) {
  const offer = tick(t("Also replace the link, which may have reached the old address"), {
    name: "replace",
    checked: true,
  });
  /** @param {string} typed */
  const updateOffer = typed => {
    offer.hidden = isUsed || !voter.email || !isNewAddress(voter, mailbox(typed.trim())[1]);
  };
  updateOffer(voter.email);
  /** @param {{target: HTMLInputElement}} event */
  const oninput = event => updateOffer(event.target.value);
  const element = minorForm(
    t("Save name and address"),
    async (values, say) => {
      const details = { name: values.name.replace(/\s+/g, " ").trim(), email: mailbox(values.email.trim())[1] };
      correct(status, link, details);
      say(t("Working…"));
      const replaces = values.replace && !offer.hidden;
      const valid = replaces ? await replaceLink(key, status, link.account).catch(warnOfOldLink) : link;
      await onSaved({ ...voter, ...details, links: [valid] }, valid);
    },
    field(t("Name"), { name: "name", value: voter.name }),
    field(t("Mail address"), { name: "email", value: voter.email, inputmode: "email", oninput }),
    offer,
  );
  const requireSaved = () => {
    const { name, email } = Object.fromEntries(new FormData(element));
    demand(name === voter.name && email === voter.email, t("Save the changed name or address first."));
    return voter;
  };
  /** @type {import("../lib/components.js").Submit} Replace the link without a correction. */
  const replace = async (_, say) => {
    requireSaved();
    say(t("Replacing…"));
    await onSaved(voter, await replaceLink(key, status, link.account));
  };
  return { element, requireSaved, replace };
}
