// The organiser's page: trustees' links, voters and their invitations, turnout, and closing.
import { banner, copyable, empty, field, form, sheet } from "../lib/components.js";
import { download, fill, h } from "../lib/dom.js";
import { qrCode } from "../lib/qr.js";
import { query } from "../lib/rpc.js";
import * as storage from "../lib/storage.js";
import * as actions from "./actions.js";
import { checkedStatus } from "./audit.js";
import { demand } from "./belenios/group.js";
import { FINAL, ask, isDecrypted, publish, rest, submit } from "./chain.js";
import { committeeFields, forgetLinks, readCommittee, secretOf } from "./committee.js";
import { NO_CORRECTIONS, correctionButtons } from "./corrections.js";
import { withElectorate } from "./electorate.js";
import { exposureOf } from "./exposure.js";
import { linkUrl } from "./links.js";
import {
  button, card, caution, frame, heading, isOpen, isWeighted, minorForm, number, plural, poll, publicLink, record, show, textButton, tick, title,
  trusteeList, turnout, voidNotice, when,
} from "./parts.js";
import { pinOf } from "./pins.js";
import { enrol, enrolledAt, forgetRoster, isWaiting, lastBatch, loadRoster, mailMerge, removeVoter, replaceLink, turnoutTable, validLink } from "./roster.js";
import { votersOf } from "./runoff.js";
import { signIn } from "./signin.js";
import { openVoterList } from "./voterlist.js";

// Voters that are listed at first, and with each request for more.
const ROWS = 8, MORE_ROWS = 200;
// Who has voted takes many queries, so a long list is read less often than the turnout.
const REREAD_MS_PER_VOTER = 5;
const nameOf = voter => voter.name || voter.email;
const base = () => storage.load("link-address") ?? location.origin;

/** Return the field for the address in links. It stores each valid one; `require()` throws for another. */
function addressField(onChange) {
  const warning = h(".stack", { role: "status" }), typed = () => element.querySelector("input").value.trim().replace(/\/+$/, "");
  const isValid = () => /^https?:\/\/[^\s/?#@]+$/.test(typed()), expected = "Expected: an address without a path, such as https://vote.example.org.";
  const check = () => fill(warning, !isValid() ? banner("bad", expected)
    : /^https?:\/\/(127\.|localhost|\[::1\])/.test(typed()) ? banner("warn", "Links with this address work only on this computer.")
      : typed().startsWith("http:") && banner("warn", "Without HTTPS, this is not for real elections."));
  const oninput = () => {
    check();
    if (isValid()) storage.save("link-address", typed());
    onChange?.();
  };
  const element = h(".stack.tight", field("Address in the links", { value: base(), inputmode: "url", oninput }, "Where voters and trustees reach these pages."), warning);
  check();
  return { element, require: () => demand(isValid(), expected) };
}

export async function start(name) {
  frame("Organiser");
  manage(name, await signIn((await ask(FINAL, "election", name)).organiser));
}

export function manage(name, key) {
  frame("Organiser", true);
  const [next, figures, trustees, invitations, people] = Array.from({ length: 5 }, () => h(".stack"));
  const search = field("Find a voter", { type: "search", oninput: () => drawVoters() });
  const earlier = storage.load(`follows/${name}`);
  const reuse = form(`Reuse the voters of ${earlier}`, async () => openVoterList(key, status, refresh, enrolled, await votersOf(earlier)));
  let status, roster, enrolled, read, pin, mayCorrect, readAt = 0, isPrinting = false, listed = ROWS;

  const refresh = poll(async () => {
    const { status: found } = await checkedStatus(name), age = Date.now() - readAt;
    const hasNewLinks = found.voters !== read?.voters || found.replaced !== read.replaced || found.removed !== read.removed;
    pin ??= await pinOf(found);
    mayCorrect ??= await query("corrections");
    if (hasNewLinks || (found.voted !== read.voted && age > REREAD_MS_PER_VOTER * found.voters)) [enrolled, read, readAt] = [await enrolledAt(found), found, Date.now()];
    [status, roster] = [await withElectorate(found), loadRoster(found)];
    draw();
  });

  /** Open a sheet that runs `work(values, say)` on confirmation. */
  function confirm(headline, label, work, ...content) {
    const opened = sheet(headline, form(label, async (values, say) => {
      say("Working…");
      await work(values, say);
      await refresh();
      opened.close();
    }, content));
  }

  function draw() {
    if (isPrinting) return;
    show(`${status.phase} ${status.closes_at}`, () => [heading(status), next,
      h(".columns", card("Voters", reuse, invitations, search, people), h(".stack", card("Trustees", trustees), card("Turnout", figures), publicLink(status)))]);
    fill(next, nextStep(), isOpen(status) ? caution(exposureOf([...enrolled.values()]))
      : h("a.secondary", { href: `/elections?new=${name}` }, "Run-off or next election"));
    const close = () => confirm("Close voting now?", "Close voting", () => submit(key, () => actions.close(name)),
      h("p", `${plural(status.voters - status.voted, "voter")} can then no longer vote. This cannot be undone, and the public page shows it.`));
    fill(figures, turnout(status), record(status), status.phase === "voting" && status.voted >= status.minimum && button("Close voting now", close),
      mayCorrect ? correctionButtons(key, () => status, confirm) : isOpen(status) && h("small", NO_CORRECTIONS));
    const restart = () => confirm("Restart the ceremony", "Restart", values => submit(key, () => actions.restart(name, readCommittee(values))),
      h("p.muted", "All trustees get new links, and begin again."), committeeFields(status));
    fill(trustees, trusteeList(status, one => secretOf(one) && !status.result &&
      h("button.link", { "aria-label": `Link for ${one.name}`, "data-key": one.link, onclick: () => sheet(one.name, linkParts("trustee", secretOf(one))) }, "Link")),
    status.phase === "ceremony" && textButton("Restart with other trustees or links", restart));
    drawVoters();
  }

  function nextStep() {
    if (status.phase === "ceremony") return banner("info", [h("b", "Next: the key ceremony. "), "Give each trustee their link. All of them keep it open at the same time, best in one meeting. Send invitations afterwards."]);
    if (status.phase === "voting") return !status.voted && banner("good", [h("b", "The key is made. "), "Have each trustee read their fingerprint aloud, and compare it with this page. Then send the invitations."]);
    if (status.phase === "closed") {
      const finish = () => confirm("Publish the result", "Publish", () => publish(key, status), h("p", "This page computes the counts, and the validators check them."));
      return isDecrypted(status) ? banner("info", "Enough trustees have decrypted.", textButton("Publish the result", finish))
        : banner("info", [h("b", "Next: decryption. "), `Ask the trustees to open their links again; ${status.threshold} of them must decrypt.`]);
    }
    return status.result ? banner("good", [h("b", "The result is published. "), "Unless a run-off follows, delete your list, its files and spare slips now."], h("a.primary.small", { href: `/elections/${name}` }, "See the result")) : voidNotice(status);
  }

  function linkParts(role, secret) {
    const shown = h(".stack"), update = () => {
      const url = linkUrl(base(), name, role, secret, pin);
      shown.replaceChildren(h(".stack.centre", qrCode(url, "QR code of the link")), copyable(url, "the link"), h("small", "Give it to this person only."));
    };
    update();
    return [shown, addressField(update).element];
  }

  function drawVoters() {
    const words = search.querySelector("input").value.toLowerCase().split(/\s+/), linked = roster.filter(voter => validLink(voter, enrolled));
    const matching = roster.filter(voter => words.every(word => `${voter.name} ${voter.email}`.toLowerCase().includes(word)));
    const waiting = roster.filter(voter => isWaiting(voter, enrolled)).length, unknown = status.voters - linked.length;
    const forget = () => confirm("Delete the list?", "Delete", () => [forgetRoster(status), forgetLinks(status)], h("p", "This browser forgets this election's names, addresses and links."));
    const finish = () => confirm("Enrol the saved links", "Enrol", (_, say) => enrol(key, name, say), h("p", "Their enrolment was interrupted. No voter gets a second link."));
    reuse.hidden = !earlier || status.voters > 0 || !isOpen(status);
    search.hidden = roster.length <= ROWS;
    fill(invitations,
      !roster.length && !(unknown && isOpen(status)) && empty("file", "No voters here", isOpen(status) ? "Add them from a spreadsheet. Each gets a personal link." : "This browser has no list."),
      unknown > 0 && isOpen(status) && banner("info", `This browser lacks the names of ${plural(unknown, "voter")}. To bring them back, add their mail-merge file.`),
      waiting > 0 && isOpen(status) && banner("warn", `Saved here, but not valid yet: ${plural(waiting, "link")}.`, textButton("Finish", finish)),
      h(".buttons", isOpen(status) && [h(linked.length ? "button.secondary" : "button.primary", { "data-key": "add", onclick: () => openVoterList(key, status, refresh, enrolled) }, "Add voters"),
        linked.length > 0 && h("button.primary", { "data-key": "invite", onclick: openInvitations }, "Get invitations")],
      !isOpen(status) && roster.length > 0 && button("Delete the list from this browser", forget)));
    fill(people, h("ul.entries", matching.slice(0, listed).map(voterRow)),
      matching.length > listed && h("button.link", { "data-key": "more", onclick: listMore }, `Show more (${number(matching.length - listed)} left)`),
      !matching.length && roster.length > 0 && h("small", "No voter matches."),
      linked.length > 0 && status.voted > 0 && textButton("Save who has voted", saveTurnout));
  }

  function listMore() {
    listed += MORE_ROWS;
    drawVoters();
  }

  async function saveTurnout() {
    const current = await enrolledAt(status);
    download(`${name}-turnout.csv`, turnoutTable(roster.filter(voter => validLink(voter, current)), current), "text/csv");
  }

  function voterRow(voter) {
    const link = validLink(voter, enrolled), found = enrolled.get(link?.account);
    const detail = [voter.name && voter.email, found && isWeighted(status) && `weight ${number(found.weight)}`].filter(Boolean).join(" · ");
    return h("li", h("span.about", h("b.text", nameOf(voter)), h("small.text", detail)),
      link && isOpen(status) && h("button.link", { "aria-label": `Link for ${nameOf(voter)}`, "data-key": link.account, onclick: () => openVoter(voter, link) }, "Link"),
      found?.ballots ? h("span.pill.good", "Voted") : h("span.pill", found ? "Not voted" : "No valid link"));
  }

  function openVoter(voter, link) {
    const replace = async (_, say) => {
      say("Replacing…");
      const fresh = await replaceLink(key, status, link.account);
      await refresh();
      opened.show(nameOf(voter), banner("good", "This is the new link. The old one no longer works."), linkParts("vote", fresh.secret));
    };
    const remove = () => {
      opened.close();
      confirm(`Remove ${nameOf(voter)}?`, "Remove voter", () => removeVoter(key, status, link.account),
        h("p", "The link then no longer works. The public page counts removed voters, without their names."),
        status.voters <= status.minimum && caution(`Fewer voters remain than the minimum of ${plural(status.minimum, "ballot")}.`));
    };
    const opened = sheet(nameOf(voter), linkParts("vote", link.secret), enrolled.get(link.account).ballots ? banner("info", "This link is used, so it cannot be replaced or removed.")
      : [minorForm("Replace this link", replace, h("small", "For a link that was lost or misdirected. The public page counts replaced links.")),
        mayCorrect ? textButton("Remove this voter", remove) : h("small", NO_CORRECTIONS)]);
  }

  function openInvitations() {
    const address = addressField(), unused = tick("Only voters who have not voted", {});
    const latest = roster.filter(voter => voter.batch === lastBatch(roster)), late = tick(`Only the ${plural(latest.length, "voter")} added last`, {});
    const chosen = () => {
      address.require();
      const voters = (late.firstChild.checked ? latest : roster).filter(voter => validLink(voter, enrolled) && !(unused.firstChild.checked && enrolled.get(validLink(voter, enrolled).account).ballots));
      demand(voters.length, "All voters have voted.");
      return voters;
    };
    const save = () => {
      const voters = chosen();
      download(`${name}-invitations.csv`, mailMerge(status, base(), voters, enrolled, pin), "text/csv");
    };
    const slips = async (_, say) => {
      const made = [];
      for (const voter of chosen()) {
        say(`Making slip ${made.length + 1}…`);
        made.push(slip(voter));
        await rest();
      }
      opened.close();
      isPrinting = true;
      show("slips", () => [h(".stack.screen", title(plural(made.length, "slip")), h("p.muted", "Cut them apart, and give each to its voter only."),
        h(".buttons", h("button.primary", { onclick: () => print() }, "Print"), button("Back", () => [isPrinting = false, draw()]))), h(".slips", made)]);
    };
    const opened = sheet("Invitations", !status.election && banner("warn", "Send them after the key ceremony."), address.element, status.voted > 0 && unused,
      latest.length > 0 && latest.length < roster.length && late,
      form("Save mail-merge file", save), minorForm("Make QR slips", slips), h("small", "The file has each voter's name, email and link. It is also your backup: keep it private."));
  }

  function slip(voter) {
    const url = linkUrl(base(), name, "vote", validLink(voter, enrolled).secret, pin);
    return h(".slip", qrCode(url, `QR code for ${nameOf(voter)}`), h(".about", h("small.text", status.title), h("b.text", nameOf(voter)),
      h("small", `Scan to vote, until ${when(status.closes_at)}. Keep this slip to yourself.`)), h("code", url));
  }
}
