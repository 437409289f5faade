// The trustee's page: the secret, the rounds of the ceremony, and the decryption (SEC-24).
import { carryOut } from "../lib/attempts.js";
import { banner, copyable, field, form } from "../lib/components.js";
import { download, fill, h } from "../lib/dom.js";
import * as storage from "../lib/storage.js";
import { rich, t } from "../lib/texts.js";
import * as actions from "./actions.js";
import { audit } from "./audit.js";
import { parametersOf } from "./belenios/ballots.js";
import { roundOf } from "./belenios/ceremony.js";
import { fingerprint, textOf } from "./belenios/group.js";
import { decryptionKey, makeMessage, trusteeWith } from "./belenios/shares.js";
import { decrypt } from "./belenios/tally.js";
import { FINAL, LATEST, ask, isDecrypted, weightedVoters } from "./chain.js";
import { publish, submitUnlessCounted } from "./counting.js";
import { electorateLines, withElectorate } from "./electorate.js";
import { exposureOf } from "./exposure.js";
import { grouped, isSecret, linkKey, newSecret, readSecret, trusteeKey } from "./links.js";
import { abstentionNote } from "./motions.js";
import { button, card, caution, frame, heading, isOpen, isUncounted, outcome, pathOf, publicLink, record, ruleOf, show, textButton, trusteeList, turnout, voidNotice, when } from "./parts.js";
import { stageOf } from "./polling.js";
import { linkedPin, linkedSecret } from "./pins.js";
import { drawNotices, pollAsSender, submit } from "./sending.js";
import { checkedStatus } from "./status.js";

const OTHER_SUM = t("This browser has decrypted another total of this election. Two totals would reveal the ballots in which they differ, so nothing was decrypted. Tell the other trustees not to decrypt, and ask the organiser to cancel the election.");

/** Check the election in the last final block, and send the partial decryption of the sum that was computed here. */
export async function decryptTotal(name, seed, say) {
  const key = trusteeKey(seed);
  await carryOut({ from: key.address, kind: "decryption", election: name }, async attempt => {
    const status = await ask(FINAL, "election", name);
    if (!["closed", "counted"].includes(status.phase)) throw new Error(t("The election is not closed in a final block, so nothing was decrypted."));
    const { ceremony, ciphertexts } = await audit(status, say), trustee = trusteeWith(ceremony, seed);
    if (!trustee) throw new Error(t("This secret belongs to no trustee of this election."));
    if ((await ask(LATEST, "election", name)).phase === "cancelled") throw new Error(t("The election was cancelled, so nothing was decrypted."));
    // No `await` between reading and writing the record: another tab could decrypt meanwhile.
    const slot = `decrypted/${key.address}`, total = fingerprint(ciphertexts.flat().map(textOf).join());
    if ((storage.load(slot) ?? total) !== total) throw new Error(OTHER_SUM);
    storage.save(slot, total);
    if (status.result || status.trustees[trustee - 1].decrypted) return;
    say(t("Decrypting the total…"));
    await submitUnlessCounted(attempt, key, name, actions.decrypt(name, trustee, decrypt(parametersOf(status.election), ciphertexts, decryptionKey(ceremony, trustee, seed))));
  }, () => true);
}

export function start(name) {
  frame(t("Trustee"));
  const link = isSecret(linkedSecret()) ? linkKey(linkedSecret()) : null, exposure = h(".stack"), others = h(".stack"), figures = h(".stack");
  // `own` is {seed, isSaved}. With a link it is stored, so that a reload continues, until the trustee has decrypted.
  let status, ceremony, own, place, isBusy = false;
  const slot = () => `election/${status.uuid}/trustee/${link.address}`;
  const top = h("div");
  const screen = (id, build) => show(`${id} ${stageOf(status)}`, () => [top, id !== "over" && exposure, build()]);
  const keep = value => {
    if (link) storage.save(slot(), value);
    own = value;
  };

  // The accounts that may be this reader's before the secret is entered: without a link, those of all trustees.
  let candidates = [];

  const refresh = pollAsSender(async () => {
    if (isBusy) return;
    ({ status, ceremony } = await checkedStatus(name));
    fill(top, heading(status));
    if (link && !status.trustees[place - 1]?.decrypted) own = storage.load(slot());
    const proven = own ? trusteeWith(ceremony, own.seed) : 0;
    place = link ? status.trustees.findIndex(one => one.link === link.address) + 1 : proven;
    candidates = status.trustees.filter(one => !link || one.link === link.address).map(one => one.account);
    fill(others, trusteeList(status, (_, number) => number === place && h("span.pill", t("You"))));
    fill(figures, turnout(status), record(status, electorateLines(await withElectorate(status))));
    if (status.result || isUncounted(status)) return screen("over", over);
    fill(exposure, caution(exposureOf((await weightedVoters(status)).filter(voter => isOpen(status) || voter.ballots))));
    if (link && !place) return screen("invalid", () => outcome("alert.bad", t("This link is not valid"), t("It is incomplete, or the ceremony was restarted with new links. Ask the organiser for yours.")));
    if (!place || (ceremony.messages[0][place - 1] && proven !== place)) return screen("enter", enter);
    if (proven && status.trustees[place - 1].account !== trusteeKey(own.seed).address) {
      return screen("taken", () => outcome("alert.bad", t("Your place was taken over"), t("Your key was registered with an account that is not yours. Tell the other trustees: the election must not go on.")));
    }
    if (!status.election) return own?.isSaved ? advance() : screen("secret", () => choose());
    if (status.phase === "voting") return screen(`ready ${status.closes_at}`, ready);
    if (!status.trustees[place - 1].decrypted) return screen("decrypt", decryption);
    if (link) storage.remove(slot());
    screen("waiting", () => [outcome(null, t("You have decrypted your part"), t("The result appears when {threshold} of the trustees have. You can close this page while others are missing. This browser no longer stores your secret.", { threshold: status.threshold })), card(t("Trustees"), others)]);
    if (isDecrypted(status)) await publish(trusteeKey(own.seed), status, { isAutomatic: true });
  }, { accounts: () => [link?.address, ...(own ? [trusteeKey(own.seed).address] : candidates)].filter(Boolean) });
  drawNotices({ explain: ({ from }) => (status?.phase !== "closed" || status.trustees.some(one => one.account === from && one.decrypted) ? null : "") });

  async function advance() {
    screen("rounds", () => [outcome(null, t("Making the election's key"), t("Leave this page open. It continues by itself when all trustees are here.")), card(t("Trustees"), others)]);
    const round = roundOf(ceremony), account = trusteeKey(own.seed), sender = round === 1 ? link : account;
    if (ceremony.messages[round - 1][place - 1]) return;
    // The stored secret is the note of this confirmation: with it, a reloaded page continues by itself.
    await submit(sender, null, () => actions.contribute(name, status.attempt, place, round, makeMessage(ceremony, place, own.seed), account.address));
  }

  function choose() {
    if (!own) keep({ seed: newSecret(), isSaved: false });
    const { seed } = own, who = status.trustees[place - 1].name, body = h(".stack");
    const save = () => download(`${name}-trustee-${place}-secret.txt`, [status.title, t("Trustee: {name}", { name: who }), "", t("Secret:"), grouped(seed), "",
      t("After the election, enter it at {address}", { address: `${location.origin}${pathOf(status, "trustee")}?pin=${linkedPin() || status.uuid}` }), t("Show it to no other person. Delete it after the result."), ""].join("\r\n"), "text/plain");
    const confirm = async values => {
      if (readSecret(values.secret, t("The secret")) !== seed) throw new Error(t("This is not your secret. Check its capital and small letters, or go back and save it again."));
      keep({ seed, isSaved: true });
      refresh();
    };
    const second = () => {
      body.replaceChildren(h("h2", t("Step 2 of 2: enter your secret")), form(t("Join the ceremony with these questions"), confirm, field(t("Your secret"), { name: "secret" }, t("Read it from your file or paper, to be sure that you have it."))), textButton(t("Back"), first));
      body.querySelector("input").focus();
    };
    const first = () => body.replaceChildren(h("h2", t("Step 1 of 2: save your secret")),
      h("p", rich("You are the trustee {name}.", { name: h("b", h("bdi", who)) }), " ", t("You need this secret to open the result after the election. It cannot be reset: save it or write it down, and show it to no other person.")),
      h(".large-code", copyable(grouped(seed), t("Copy the secret"))), button(t("Save as a file"), save, "save"), h("button.primary", { onclick: second }, t("I have saved it")));
    first();
    const question = one => h("div", h("b.text", one.question), " ", h("small", `${ruleOf(one)} ${abstentionNote(one)}`), h("ul", one.answers.map(answer => h("li.text", answer))));
    const terms = t("Join only if they are what was agreed. Decryption needs {threshold} of the trustees, and at least {minimum} ballots.", { threshold: status.threshold, minimum: status.minimum });
    return [card(t("Check the questions"), status.questions.map(question), h("small", terms)), card(null, body), card(t("Trustees"), others)];
  }

  function enter() {
    const check = async values => {
      const seed = readSecret(values.secret, t("The secret")), found = trusteeWith(ceremony, seed);
      if (!found) throw new Error(t("This secret belongs to no trustee of this election. Check its capital and small letters."));
      if (link && found !== place) throw new Error(t("This secret belongs to another trustee. Check its capital and small letters."));
      keep({ seed, isSaved: true });
      await refresh();
    };
    return [card(t("Enter your secret"), h("p.muted", t("You saved it at the key ceremony. It stays on this device.")), form(t("Continue"), check, field(t("Your secret"), { name: "secret" }))),
      link && own?.isSaved ? banner("bad", t("This link was used with another secret than the one that you saved here. Unless you joined on another device, tell the other trustees: the election must not go on."))
        : banner("warn", link ? t("This link has been used. If you never got a secret, tell the other trustees: the election must not go on.") : t("To join the ceremony for the first time, open the whole link from the organiser."))];
  }

  const ready = () => [
    outcome("check.good", t("The key is made"), t("Read your fingerprint aloud. All others check that their page shows it beside your name. If it differs, the election must not go on."),
      h("code.fingerprint", status.trustees[place - 1].fingerprint)),
    card(t("Trustees"), others),
    card(t("Tell the voters"), h("p.muted", t("Announce the election's fingerprint yourself. Each ballot shows it.")), copyable(status.fingerprint, t("Copy the election's fingerprint"))),
    card(t("What comes next"), h("p.muted", t("Voting ends on {time}, or earlier if the organiser closes it. Then open this page again, with your secret, to decrypt the total.", { time: when(status.closes_at) })), figures),
    link && h("small", t("This browser stores your secret, unencrypted, until you decrypt. Remove it if others use this device.")),
    link && textButton(t("Remove my secret from this device"), () => [storage.remove(slot()), refresh()])];

  function decryption() {
    const run = async (_, say) => {
      isBusy = true;
      await decryptTotal(name, own.seed, say).finally(() => { isBusy = false; });
      await refresh();
    };
    return [card(t("Voting has ended"), h("p.muted", t("Decrypt only if these figures are what you expect. Few ballots, many late or removed voters, replaced links, or early closing can expose single votes.")), figures,
      h("p.muted", t("If the server was restored from a backup, ask the other trustees first. If any of you has already decrypted this election with other ballots, do not decrypt: a second count reveals votes.")),
      form(t("Check ballots and decrypt"), run), h("small", t("This page checks every ballot, adds them up, and decrypts only that total. For thousands of ballots, the command is faster: raclette docs secret-elections."))),
    card(t("Trustees"), others)];
  }

  function over() {
    storage.keys(`election/${status.uuid}/trustee/`).forEach(storage.remove);
    return [status.result ? outcome("check.good", t("The result is published"), t("Your work is done."), publicLink(status, t("See the result"))) : voidNotice(status),
      banner("info", t("Delete your saved secret now: with enough of these secrets, single ballots can be read. This browser has deleted its copy."))];
  }
}
