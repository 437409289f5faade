// The voter's page: the check of the link, the ballot, and the receipt.
import { dismissNote, unsentNotes, watchNotes } from "../lib/attempts.js";
import { banner, copyable, field, form } from "../lib/components.js";
import { download, fill, h } from "../lib/dom.js";
import { icon } from "../lib/icons.js";
import * as storage from "../lib/storage.js";
import { t } from "../lib/texts.js";
import * as actions from "./actions.js";
import { ballotForm, leaveFor, weightWarning } from "./ballot-form.js";
import { credentialSecret, makeBallot, parametersOf } from "./belenios/ballots.js";
import { textOf, times } from "./belenios/group.js";
import { LATEST, ask, askAt } from "./chain.js";
import { exposureOf, rollOfWeights } from "./exposure.js";
import { ballotTimes, describeBallot, describeUsedLink, forgetBallot, forgetSigned, lossOf, noteBallot, noteSigned, unrecordedBallot, verdictOf } from "./last-ballot.js";
import { grouped, isSecret, linkKey, newSecret, readSecret } from "./links.js";
import { button, card, frame, heading, isUncounted, isWeighted, markSample, outcome, pathOf, publicLink, show, textButton, title, voidNotice, when } from "./parts.js";
import { paceOfVoter, stageOf } from "./polling.js";
import { linkedSecret } from "./pins.js";
import { drawNotices, hasArrived, pollAsSender, submit } from "./sending.js";
import { checkedStatus } from "./status.js";

const BALLOTS_MAX = 10;

// The first poll takes the status that `main.js` has looked up, unless a ballot of this or another tab may have ended since.
let isFresh = true;
addEventListener("storage", () => (isFresh = false));

export function start(name, lookedUp) {
  frame(t("Voter"));
  const secret = linkedSecret();
  if (secret === "TEST") {
    return show("test", () => [title(t("Vote")), outcome("check.good", t("The test link works"), t("It cannot vote. Each voter gets a personal link to this page."))]);
  }
  if (!isSecret(secret)) {
    return show("cut", () => [title(t("Vote")), outcome("alert.bad", t("This link is incomplete"), t("It must end in # and 22 letters and digits. Copy the whole link from your invitation, or scan its code again."))]);
  }
  const key = linkKey(secret);
  const subject = { from: key.address, kind: "ballot", election: name };
  // `changing` is the receipt that the voter wants to replace.
  let status, voter, changing, failure, exposure, castTimes, loss = "";
  // After a casting in this tab, the receipt that counts unless another tab or device has cast a ballot too.
  let expected;
  // The failure whose ballot is in a final block after all.
  let disproved;
  const slot = () => `election/${lookedUp.uuid}/credential/${key.address}`;
  const fits = credential => textOf(times(credentialSecret(status.uuid, credential))) === voter.credential;
  // These change beside a form, which must keep its input.
  const top = h(".compact"), lost = h(".stack", { role: "status" }), weight = h("div");
  const screen = (id, build) => {
    fill(top, heading(id === "ballot" ? { ...status, description: "" } : status)); // the ballot shows it itself
    show(`${id} ${stageOf(status)} ${voter?.receipt} ${loss}`, () => [top, loss && banner("bad", h("b", loss)), build()]);
  };

  const report = error => {
    isFresh = false;
    failure = error;
    drawNotices();
    if (!error) forgetBallot(name, key.address);
  };

  const refresh = pollAsSender(async () => {
    const fresh = isFresh ? lookedUp : undefined;
    isFresh = false;
    const failed = failure;
    const checked = await checkedStatus(name, { fresh, beside: read => [
      askAt(read, "voter", key.address),
      read.phase === "voting" ? rollOfWeights(read) : [],
      hasArrived(failed, read.height),
      storage.load(slot()) ? ballotTimes(name, key.address) : null, // without the code, the link is mostly unused
      !status && markSample(read.organiser)] });
    const [found, roll, arrived, readTimes] = checked.answers;
    if (arrived && failed === failure && failed !== disproved) expected = found?.receipt;
    disproved = arrived ? failed : null;
    status = checked.status;
    const isComing = !found && await ask(LATEST, "voter", name, key.address);
    exposure = exposureOf(roll, found?.weight);
    loss = await lossOf(name, key.address, found);
    castTimes = readTimes ?? (found?.ballots ? await ballotTimes(name, key.address) : []);
    voter = found;
    if (isComing) screen("coming", () => outcome(null, t("Your invitation is being recorded"), t("This page continues by itself.")));
    else draw();
  }, { accounts: () => [key.address], pace: () => paceOfVoter(status, voter), report });
  // A failure before the signing has its own banner, a later ballot outdates a note, and after the end none can be repeated.
  drawNotices({ explain: ({ details }) => ((failure && !failure.hash) || details.replaces !== voter?.receipt || status.phase !== "voting" ? null : "") });
  watchNotes(() => voter && draw());

  function draw() {
    const unrecorded = unrecordedBallot(name, key.address, voter);
    if (failure && failure === disproved) fill(lost, banner("warn", t("Your last ballot has arrived after all, and replaces any earlier one.")));
    else if (failure) fill(lost, banner("bad", t("Your last ballot was not recorded. {problem}", { problem: failure.message })));
    else fill(lost, unrecorded && unrecorded.replaces === voter?.receipt && banner("bad", t("Your last ballot has not been recorded.")));
    const notice = (picture, headline, text) => screen(headline, () => [lost, outcome(picture, headline, text, publicLink(status))]);
    if (!voter) return notice("alert.bad", t("This link is no invitation"), t("It is not on this election's list. Check that it is complete, or ask the organiser for a new one."));
    if (voter.removed) return notice("alert.bad", t("This link was removed"), t("The organiser has taken it off the list of voters. If you may vote, report that to the trustees."));
    if (voter.replaced) return notice("alert.bad", t("This link was replaced"), t("The organiser has made a new link for you. If you did not ask for that, report it to the trustees."));
    if (isUncounted(status)) return screen("void", () => [voidNotice(status), publicLink(status)]);
    const credential = storage.load(slot());
    const unsent = unsentNotes().find(note => note.from === key.address && note.election === name);
    if (voter.ballots && !(credential && fits(credential))) {
      if (unsent?.details.replaces === voter.receipt && status.phase !== "voting") fill(lost, banner("bad", t("Voting has ended, and your new choice has not been recorded.")));
      return screen("used", () => [lost, used()]);
    }
    if (voter.ballots) noteBallot(name, key.address, voter);
    if (voter.ballots && (changing !== voter.receipt || status.phase !== "voting")) return screen(`counted ${status.closes_at} ${expected} ${failure} ${unsent?.id} ${unrecorded?.receipt} ${castTimes}`, () => [lost, counted(credential, unsent, unrecorded)]);
    if (status.phase === "ceremony") return notice("lock", t("Voting has not begun"), t("Your link is valid. The trustees are still making the election's key; the ballot appears here when they have finished."));
    if (status.phase !== "voting") return notice("lock", t("Voting has ended"), t("It ended on {time}. No ballot of this link was recorded.", { time: when(status.closes_at) }));
    fill(weight, isWeighted(status) && weightWarning(voter.weight, exposure));
    screen("ballot", () => [lost, ballot()]);
  }

  function used() {
    const restore = values => {
      const credential = grouped(readSecret(values.credential, t("The voting code")));
      if (!fits(credential)) throw new Error(t("This voting code does not belong to this link. Check its capital and small letters."));
      storage.save(slot(), credential);
      return refresh();
    };
    return [outcome("alert", t("This link is already used"), t("A ballot of this link is recorded. If you did not cast it, report that to the organiser and the trustees."), describeUsedLink(voter, castTimes)),
      status.phase !== "voting" ? publicLink(status) : card(t("Voted on another device?"),
        form(t("Continue"), restore, field(t("Voting code"), { name: "credential" }, t("It is in your saved receipt file. With it, you can vote again."))))];
  }

  function counted(credential, unsent, unrecorded) {
    const description = describeBallot(voter, castTimes);
    const page = `${pathOf(status)}#${voter.receipt}`, mayChange = status.phase === "voting" && voter.ballots < BALLOTS_MAX;
    const save = () => download(`${name}-receipt.txt`, [
      status.title, "", ...description, t("Receipt (public): {receipt}", { receipt: voter.receipt }), t("Listed at: {address}", { address: location.origin + page }), "",
      t("Voting code (SECRET):"), credential, t("With this code and your link, you can vote again until the end."), ""].join("\r\n"), "text/plain");
    const forget = () => {
      storage.remove(slot());
      forgetBallot(name, key.address);
      dismissNote(subject);
      leaveFor(page);
    };
    const meant = expected === undefined ? unrecorded?.replaces : expected;
    const known = unsent ? unsent.details.replaces : meant;
    const verdict = verdictOf(status, {
      isFromElsewhere: known === undefined ? failure?.reason === "overtaken" : voter.receipt !== known,
      isLost: Boolean(loss),
      isUnsent: Boolean(unsent),
      hasFailed: Boolean(failure && failure !== disproved) || unrecorded?.replaces === voter.receipt,
      isChanging: changing === voter.receipt,
    });
    const again = mayChange && button(t("Vote again"), () => [changing = voter.receipt, failure = null, draw()]);
    // If the voter's last choice does not count, repeating it is the main action.
    const isMain = again && verdict[0] === "alert";
    if (isMain) again.className = "primary";
    return [
      outcome(...verdict, isMain && again,
        h(".which-ballot", h("b", description[0]), h("p", description[1])),
        copyable(voter.receipt, t("Copy the receipt")), h(isMain ? "button.secondary" : "button.primary", { onclick: save }, icon("save"), t("Save receipt")),
        h("a.secondary", { href: page }, status.result ? t("See the result") : t("Find it on the election's page"))),
      mayChange && card(t("Changed your mind?"), h("p.muted", t("You can vote again until {time}; only your last ballot counts. On another device you need your link and this voting code.", { time: when(status.closes_at) })),
        h(".stack.tight", h("b", t("Voting code: keep it secret")), copyable(credential, t("Copy the voting code"))),
        !isMain && again),
      status.phase === "voting" && !mayChange && banner("info", t("You have cast {max} ballots, which is the limit. The last one counts.", { max: BALLOTS_MAX })),
      textButton(t("Remove my code from this device"), forget)];
  }

  function ballot() {
    const election = parametersOf(status.election);
    setTimeout(() => [times(2n), times(2n, election.key)], 100); // builds their tables while the voter reads
    const cast = async selected => {
      // Stored first: without it, a ballot that arrives after a reload could not be changed.
      if (!storage.load(slot())) storage.save(slot(), grouped(newSecret()));
      const credential = storage.load(slot()), exponent = credentialSecret(election.uuid, credential);
      const replaces = voter.receipt;
      let made;
      expected = replaces;
      try {
        await submit(key, { ...subject, details: { replaces } }, nonce => {
          made = makeBallot(election, exponent, selected, key.address, nonce);
          noteSigned(name, key.address, { receipt: made.receipt, replaces });
          return actions.cast(name, nonce, made);
        });
        expected = made.receipt;
        storage.trySave(slot(), credential); // another tab may have drawn one at the same moment
        report(null);
      } catch (error) {
        report(error);
        throw new Error(t("Your ballot was not recorded. {problem}", { problem: error.message }));
      } finally {
        refresh();
      }
    };
    return [
      voter.ballots > 0 && banner("info", t("A new ballot replaces your earlier one."), textButton(t("Keep the earlier one"), () => [changing = null, forgetSigned(name, key.address), dismissNote(subject), draw()])),
      ballotForm(status, election.questions, { weight, cast }),
      h("small.footnote", t("Fingerprint of this election, to compare with the one that the trustees announced:"), " ", h("code", election.fingerprint)),
      h("small.footnote", t("Changing the language clears your answers, since they are never stored."))];
  }
}
