// The organiser's page: trustees' links, voters and their invitations, turnout, and closing.
import { carryOut } from "../lib/attempts.js";
import { banner, copyable, empty, field, form, sheet } from "../lib/components.js";
import { download, fill, h } from "../lib/dom.js";
import { loadLanguage } from "../lib/languages.js";
import { qrCode } from "../lib/qr.js";
import { rest } from "../lib/slices.js";
import { slipOf } from "../lib/slips.js";
import { query } from "../lib/rpc.js";
import { readServerBackup, serverBackupBanner } from "../lib/server-backup.js";
import * as storage from "../lib/storage.js";
import { t } from "../lib/texts.js";
import * as actions from "./actions.js";
import { demand } from "./belenios/group.js";
import { isDecrypted } from "./chain.js";
import { committeeFields, forgetLinks, readCommittee, secretOf } from "./committee.js";
import { NO_CORRECTIONS, correctionButtons, isStillPossible } from "./corrections.js";
import { publish } from "./counting.js";
import { detailsForm, oldLinkWarning } from "./details-form.js";
import { electorateLines, withElectorate } from "./electorate.js";
import { exposureOf } from "./exposure.js";
import { linkUrl } from "./links.js";
import { forgetMail, openMail, votersLanguage, votersLanguageField } from "./mail.js";
import {
  button, card, caution, frame, heading, isOpen, isWeighted, minorForm, number, publicLink, record, show, textButton, tick, title,
  trusteeList, turnout, voidNotice, when,
} from "./parts.js";
import { epoch, stageOf } from "./polling.js";
import { pinOf } from "./pins.js";
import { finishRemovals, removeVoter } from "./removals.js";
import { enrol, enrolledAt, forgetRoster, isWaiting, lastBatch, loadRoster, mailMerge, turnoutTable, validLink } from "./roster.js";
import { votersOf } from "./runoff.js";
import { drawNotices, pollAsSender, resumeUntilPolled, submit } from "./sending.js";
import { signIn } from "./signin.js";
import { checkedStatus } from "./status.js";
import { openVoterList } from "./voterlist.js";

// Voters that are listed at first, and with each request for more.
const ROWS = 8, MORE_ROWS = 200;
// Who has voted takes many queries, so a long list is read less often than the turnout.
const REREAD_MS_PER_VOTER = 5;
const nameOf = voter => voter.name || voter.email;
const base = () => storage.load("link-address") ?? location.origin;

/** Return the field for the address in links. It stores each valid one; `require()` throws for another. */
function addressField(onChange) {
  const initial = base();
  const warning = h(".stack", { role: "status" }), typed = () => element.querySelector("input").value.trim().replace(/\/+$/, "");
  const isValid = () => /^https?:\/\/[^\s/?#@]+$/.test(typed()), expected = t("Expected: an address without a path, such as https://vote.example.org.");
  const check = () => fill(warning, !isValid() ? banner("bad", expected)
    : /^https?:\/\/(127\.|localhost|\[::1\])/.test(typed()) ? banner("warn", t("Links with this address work only on this computer."))
      : typed().startsWith("http:") && banner("warn", t("Without HTTPS, this is not for real elections.")));
  const oninput = () => {
    check();
    storage.save("link-address", isValid() ? typed() : initial); // deleting an address passes through valid ones
    onChange?.();
  };
  const element = h(".stack.tight", field(t("Address in the links"), { value: base(), inputmode: "url", oninput }, t("Where voters and trustees reach these pages.")), warning);
  check();
  return { element, require: () => demand(isValid(), expected) };
}

export async function start(name, lookedUp) {
  const { organiser } = lookedUp;
  frame(t("Organiser"));
  drawNotices({ explain: ({ kind }) => (isStillPossible(kind, lookedUp) ? "" : null) });
  await resumeUntilPolled(organiser);
  manage(name, await signIn(organiser));
}

export function manage(name, key) {
  frame(t("Organiser"), true);
  const [next, figures, trustees, invitations, people] = Array.from({ length: 5 }, () => h(".stack"));
  const search = field(t("Find a voter"), { type: "search", oninput: () => drawVoters() });
  const earlier = storage.load(`follows/${name}`);
  const reuse = form(t("Reuse the voters of {earlier}", { earlier }), async () => openVoterList(key, status, refresh, enrolled, await votersOf(earlier)));
  let status, roster, enrolled, read, pin, mayCorrect, readAt = 0, isPrinting = false, listed = ROWS;
  let address; // the field for the links' address in the open sheet

  const refresh = pollAsSender(async () => {
    const { status: found } = await checkedStatus(name), age = Date.now() - readAt;
    const isOutdated = epoch !== read?.epoch || found.voters !== read.voters || found.replaced !== read.replaced || found.removed !== read.removed;
    await readServerBackup();
    pin ??= await pinOf(found);
    mayCorrect ??= await query("corrections");
    if (isOutdated || (found.voted !== read.voted && age > REREAD_MS_PER_VOTER * found.voters)) {
      const current = await enrolledAt(found);
      await finishRemovals(found, current);
      [enrolled, read, readAt] = [current, { ...found, epoch }, Date.now()];
    }
    [status, roster] = [await withElectorate(found), loadRoster(found)];
    draw();
  }, { accounts: () => [key.address] });
  drawNotices({ election: name, explain: ({ kind, target }) => {
    if (!status || !isStillPossible(kind, status)) return null;
    return target ? oldLinkWarning(target, roster, enrolled) : "";
  } });

  /** Open a sheet that runs `work(values, say)` on confirmation. */
  function confirm(headline, label, work, ...content) {
    const opened = sheet(headline, form(label, async (values, say) => {
      say(t("Working…"));
      await work(values, say);
      await refresh();
      opened.close();
    }, content));
  }

  function draw() {
    if (isPrinting) return;
    show(`${stageOf(status)} ${status.closes_at}`, () => [heading(status), next,
      h(".columns", card(t("Voters"), reuse, invitations, search, people), h(".stack", card(t("Trustees"), trustees), card(t("Turnout"), figures), publicLink(status)))]);
    fill(next, nextStep(), serverBackupBanner(), isOpen(status) ? caution(exposureOf([...enrolled.values()]))
      : h("a.secondary", { href: `/elections?new=${name}` }, t("Run-off or next election")));
    const close = () => confirm(t("Close voting now?"), t("Close voting"), () => submit(key, { kind: "closing", election: name }, () => actions.close(name)),
      h("p", status.voters > status.voted && t("{count} voter can then no longer vote.|{count} voters can then no longer vote.", { count: status.voters - status.voted }),
        " ", t("No voter can then change a ballot."), " ", t("This cannot be undone, and the public page shows it.")));
    fill(figures, turnout(status), record(status, electorateLines(status)), status.phase === "voting" && status.voted >= status.minimum && button(t("Close voting now"), close),
      mayCorrect ? correctionButtons(key, () => status, confirm) : isOpen(status) && h("small", NO_CORRECTIONS));
    const restart = () => confirm(t("Restart the ceremony"), t("Restart"), values => {
      const committee = readCommittee(values);
      return submit(key, { kind: "restart", election: name }, () => actions.restart(name, committee));
    }, h("p.muted", t("All trustees get new links, and begin again.")), committeeFields(status));
    fill(trustees, trusteeList(status, one => secretOf(one) && !status.result &&
      h("button.link", { "aria-label": t("Link for {name}", { name: one.name }), "data-key": one.link, onclick: () => openTrustee(one) }, t("Link"))),
    status.phase === "ceremony" && textButton(t("Restart with other trustees or links"), restart));
    drawVoters();
  }

  function nextStep() {
    if (status.phase === "ceremony") return banner("info", [h("b", t("Next: the key ceremony."), " "), t("Give each trustee their link. All of them keep it open at the same time, best in one meeting. Send invitations afterwards.")]);
    if (status.phase === "voting") return !status.voted && banner("good", [h("b", t("The key is made."), " "), t("Have each trustee read their fingerprint aloud, and compare it with this page. Then send the invitations.")]);
    if (status.phase === "closed") {
      const finish = () => confirm(t("Publish the result"), t("Publish"), () => publish(key, status), h("p", t("This page computes the counts, and the validators check them.")));
      return isDecrypted(status) ? banner("info", t("Enough trustees have decrypted."), textButton(t("Publish the result"), finish))
        : banner("info", [h("b", t("Next: decryption."), " "), t("Ask the trustees to open their links again; {threshold} of them must decrypt.", { threshold: status.threshold })]);
    }
    return status.result ? banner("good", [h("b", t("The result is published."), " "), t("Unless a run-off follows, delete your list, its files and spare slips now.")], h("a.primary.small", { href: `/elections/${name}` }, t("See the result"))) : voidNotice(status);
  }

  function linkParts(role, secret) {
    const shown = h(".stack"), update = () => {
      const url = linkUrl(base(), name, role, secret, pin);
      shown.replaceChildren(h(".stack.centre", qrCode(url, t("QR code of the link"))), copyable(url, t("Copy the link")), h("small", t("Give it to this person only.")));
    };
    update();
    address = addressField(update);
    return [shown, address.element];
  }

  function openTrustee(trustee) {
    const secret = secretOf(trustee);
    const write = async () => {
      address.require();
      const link = linkUrl(base(), name, "trustee", secret, pin);
      await openMail(() => status, ["trustee"], () => [{ account: trustee.link, name: trustee.name, email: "", link }]);
      opened.close();
    };
    const opened = sheet(trustee.name, linkParts("trustee", secret), minorForm(t("Write mail"), write, votersLanguageField(status)));
  }

  /** Return the form that replaces a sheet by the drafts for those of `chosen()` whose link is valid and unused. */
  function mailForm(chosen, closeSheet) {
    const recipient = voter => {
      const link = validLink(voter, enrolled);
      if (!link || enrolled.get(link.account).ballots || status.phase !== "voting") return [];
      return { account: link.account, name: nameOf(voter), email: voter.email, link: linkUrl(base(), name, "vote", link.secret, pin) };
    };
    return minorForm(t("Write mail"), async () => {
      demand(status.election, t("Send them after the key ceremony."));
      address.require();
      const voters = chosen();
      enrolled = await enrolledAt(status);
      await openMail(() => status, ["invitation", "reminder"], () => voters.flatMap(recipient));
      closeSheet();
    });
  }

  function drawVoters() {
    const words = search.querySelector("input").value.toLowerCase().split(/\s+/), linked = roster.filter(voter => validLink(voter, enrolled));
    const matching = roster.filter(voter => words.every(word => `${voter.name} ${voter.email}`.toLowerCase().includes(word)));
    const waiting = roster.filter(voter => isWaiting(voter, enrolled)).length, unknown = status.voters - linked.length;
    const forget = () => confirm(t("Delete the list?"), t("Delete"), () => [forgetRoster(status), forgetLinks(status), forgetMail(status)], h("p", t("This browser forgets this election's names, addresses and links.")));
    const finish = () => confirm(t("Enrol the saved links"), t("Enrol"),
      (_, say) => carryOut({ from: key.address, kind: "enrolment", election: name }, attempt => enrol(attempt, key, name, say)),
      h("p", t("Their enrolment was interrupted. No voter gets a second link.")));
    reuse.hidden = !earlier || status.voters > 0 || !isOpen(status);
    search.hidden = roster.length <= ROWS;
    fill(invitations,
      !roster.length && !(unknown && isOpen(status)) && empty("file", t("No voters here"), isOpen(status) ? t("Add them from a spreadsheet. Each gets a personal link.") : t("This browser has no list.")),
      unknown > 0 && (isOpen(status) || roster.length > 0) && banner("info", [t("This browser lacks the names of {count} voter.|This browser lacks the names of {count} voters.", { count: unknown }),
        " ", isOpen(status) && t("To bring them back, add their mail-merge file.")]),
      waiting > 0 && isOpen(status) && banner("warn", t("Saved here, but not valid yet: {count} link.|Saved here, but not valid yet: {count} links.", { count: waiting }), textButton(t("Finish"), finish)),
      h(".buttons", isOpen(status) && [h(linked.length ? "button.secondary" : "button.primary", { "data-key": "add", onclick: () => openVoterList(key, status, refresh, enrolled) }, t("Add voters")),
        linked.length > 0 && h("button.primary", { "data-key": "invite", onclick: openInvitations }, t("Get invitations"))],
      !isOpen(status) && roster.length > 0 && button(t("Delete the list from this browser"), forget)));
    fill(people, h("ul.entries", matching.slice(0, listed).map(voterRow)),
      matching.length > listed && h("button.link", { "data-key": "more", "data-steps": true, onclick: listMore }, t("Show more ({count} left)", { count: number(matching.length - listed) })),
      !matching.length && roster.length > 0 && h("small", t("No voter matches.")),
      linked.length > 0 && status.voted > 0 && textButton(t("Save who has voted"), saveTurnout));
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
    const detail = [voter.name && voter.email, found && isWeighted(status) && t("weight {weight}", { weight: number(found.weight) })].filter(Boolean).join(" · ");
    return h("li", h("span.about", h("b.text", { translate: "no" }, nameOf(voter)), h("small.text", detail)),
      link && isOpen(status) && h("button.link", { "aria-label": t("Link for {name}", { name: nameOf(voter) }), "data-key": link.account, onclick: () => openVoter(voter, link) }, t("Link")),
      found?.ballots ? h("span.pill.good", t("Voted")) : h("span.pill", found ? t("Not voted") : t("No valid link")));
  }

  function openVoter(voter, link) {
    const isUsed = enrolled.get(link.account).ballots > 0;
    const showChanged = async (changed, valid) => {
      await refresh();
      opened.show(nameOf(changed), banner("good", valid === link ? t("Saved. The link stays the same.") : t("This is the new link. The old one no longer works.")),
        changed.email && h("p.text", t("To: {email}", { email: changed.email })), linkParts("vote", valid.secret),
        !isUsed && mailForm(() => [{ ...changed, links: [valid] }], opened.close), h("small", t("Files that you saved earlier are outdated.")));
    };
    const details = detailsForm(key, status, { voter, link, isUsed }, showChanged);
    const remove = () => {
      opened.close();
      confirm(t("Remove {name}?", { name: nameOf(voter) }), t("Remove voter"), () => removeVoter(key, status, link.account),
        h("p", t("The link then no longer works. The public page counts removed voters, without their names.")),
        status.voters <= status.minimum && caution(t("Fewer voters remain than the minimum of {count} ballot.|Fewer voters remain than the minimum of {count} ballots.", { count: status.minimum })));
    };
    const opened = sheet(nameOf(voter), linkParts("vote", link.secret), details.element, isUsed ? banner("info", t("This link is used, so it cannot be replaced or removed."))
      : [mailForm(() => [details.requireSaved()], () => opened.close()),
        minorForm(t("Replace this link"), details.replace, h("small", t("For a link that was lost or misdirected. The public page counts replaced links."))),
        mayCorrect ? textButton(t("Remove this voter"), remove) : h("small", NO_CORRECTIONS)]);
  }

  function openInvitations() {
    address = addressField();
    const unused = tick(t("Only voters who have not voted"), {});
    const latest = roster.filter(voter => voter.batch === lastBatch(roster)), late = tick(t("Only the {count} voter added last|Only the {count} voters added last", { count: latest.length }), {});
    const chosen = () => {
      address.require();
      const voters = (late.firstChild.checked ? latest : roster).filter(voter => validLink(voter, enrolled) && !(unused.firstChild.checked && enrolled.get(validLink(voter, enrolled).account).ballots));
      demand(voters.length, t("All voters have voted."));
      return voters;
    };
    const save = () => {
      const voters = chosen();
      const part = `${late.firstChild.checked ? "-added-last" : ""}${unused.firstChild.checked ? "-not-voted" : ""}`;
      download(`${name}${part}-invitations.csv`, mailMerge(status, base(), voters, enrolled, pin), "text/csv");
    };
    const slips = async (_, say) => {
      const made = [], printed = await loadLanguage(votersLanguage(status));
      for (const voter of chosen()) {
        say(t("Making slip {count}…", { count: made.length + 1 }));
        made.push(slip(voter, printed));
        await rest();
      }
      opened.close();
      isPrinting = true;
      show("slips", () => [h(".stack.screen", title(t("{count} slip|{count} slips", { count: made.length })), h("p.muted", t("Cut them apart, and give each to its voter only.")),
        h(".buttons", h("button.primary", { onclick: () => print() }, t("Print")), button(t("Back"), () => [isPrinting = false, draw()]))), h(".slips", made)]);
    };
    const opened = sheet(t("Invitations"), !status.election && banner("warn", t("Send them after the key ceremony.")), address.element, status.voted > 0 && unused,
      latest.length > 0 && latest.length < roster.length && late,
      form(t("Save mail-merge file"), save), h("small", t("The file has each voter's name, email and link. Keep it private. Only a file of all voters is a backup.")),
      votersLanguageField(status), mailForm(chosen, () => opened.close()), minorForm(t("Make QR slips"), slips));
  }

  function slip(voter, printed) {
    const url = linkUrl(base(), name, "vote", validLink(voter, enrolled).secret, pin);
    return slipOf({ url, title: status.title, name: nameOf(voter), lang: printed.code,
      advice: printed.t("Scan to vote, until {time}. Keep this slip to yourself.", { time: when(status.closes_at, printed) }) });
  }
}
