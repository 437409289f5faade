// The screens before an account is open: welcome, creation, import and unlocking.
import { fromHex, shortAddress } from "../lib/bytes.js";
import { banner, copyable, field, form, insecureBanner, minorForm, percent, row } from "../lib/components.js";
import { fill, h } from "../lib/dom.js";
import { icon, identicon } from "../lib/icons.js";
import { decryptKey, readKeystore } from "../lib/keystore.js";
import { languageSwitch } from "../lib/languages.js";
import { chainInfo, query } from "../lib/rpc.js";
import { t } from "../lib/texts.js";
import { accountKey } from "../lib/transactions.js";
import { PASSPHRASE_MIN, accounts, choose, chosenAccount, keep, keyFromText, markBackedUp, newPassphrase, protect } from "./accounts.js";
import { evictionBanner } from "./eviction.js";
import { openedLink } from "./links.js";
import { waitingNotices } from "./pending.js";
import { notify } from "./session.js";

const NO_IMPORT = t("Keys cannot be imported here: others in this network can change a page that comes without HTTPS.");

export const passphraseFields = autofocus => [
  field(t("Passphrase"), { name: "passphrase", type: "password", autocomplete: "new-password", autofocus },
    t("At least {min} characters. It cannot be reset.", { min: PASSPHRASE_MIN })),
  field(t("Passphrase again"), { name: "again", type: "password", autocomplete: "new-password" }),
];
export const passphraseField = autofocus => field(t("Passphrase"), { name: "passphrase", type: "password", autocomplete: "current-password", autofocus });
const link = (label, onclick) => h("button.link", { type: "button", onclick }, label);

/** Return whether an account has money, a name or a transaction; null if the node does not tell. */
const isUsed = ({ address }) => query("account", address).then(({ balance, nonce, name }) => Boolean(balance || nonce || name), () => null);

async function noteRestore(key) {
  markBackedUp(key.address);
  if (await isUsed(key) === false) notify(t("This account is unused on this chain: it has no money, and has sent nothing. If you expected money, check your backup and this page's address."));
}

/** Return an element that says how to become a member, if the chain has a treasury. */
function communityAdvice() {
  const element = h("div");
  const advise = ({ treasury }) => treasury && fill(element, banner("info", [h("b.text", treasury.name), h("br"), t("To join, open the link of your invitation."), " ",
    treasury.recoverySeconds && t("If you have lost your phone and have no backup, create an account, and show its code to an administrator.")]));
  chainInfo().then(advise, () => {}); // the open wallet reports a lost connection
  return element;
}

/** Show screens in `root` until an account is open, and return {account, key}. `first`, if given, is "welcome", "create" or "restore". */
export function enter(root, first) {
  const waiting = waitingNotices(() => accounts().map(account => account.address));
  const show = (title, ...content) => {
    const heading = h("h1", { tabindex: -1 }, title);
    root.replaceChildren(h("main.page.stack.entrance",
      h(".brand", h("img", { src: new URL("../icon.svg", import.meta.url), alt: "" }), "Raclette"), insecureBanner(),
      h(".art", { "aria-hidden": "true" }, ["brie", "emmental", "comte", "tilsit"].map(identicon), h("img", { src: new URL("../icon.svg", import.meta.url), alt: "" })),
      heading, waiting, content));
    (root.querySelector("[autofocus]") ?? heading).focus();
  };
  return new Promise(done => {
    const add = (key, keystore) => done({ key, account: keep(key, keystore) });
    const addProtected = async (key, values, progress) =>
      done({ key, account: await protect(key, newPassphrase(values), percent(progress, t("Encrypting"))) });

    function open(account) {
      const opened = key => {
        choose(key.address);
        done({ key, account });
      };
      if (account.secret) return opened(accountKey(fromHex(account.secret)));
      show(t("Welcome back"),
        h(".card.list", row({ picture: identicon(account.address), title: shortAddress(account.address), detail: t("Locked"), end: icon("lock") })),
        form(t("Unlock"), async ({ passphrase }, progress) =>
          opened(await decryptKey(account.keystore, passphrase, percent(progress, t("Unlocking")))), passphraseField(true)),
        link(t("Use another account"), welcome), languageSwitch());
    }

    function welcome() {
      const known = accounts().map(account => row({
        picture: identicon(account.address), title: shortAddress(account.address), detail: t("In this browser"), end: icon("next"), onclick: () => open(account),
      }));
      show(t("Your community, in one wallet"),
        h("p.muted", t("Pay by name and send private messages. Your key is made in this browser and stays here.")),
        openedLink().path === "pay" && [
          banner("info", [t("This link asks for a payment. You see it as soon as your account is open."), " ",
            t("Is your account in another browser or app? Copy the link, choose “Pay” there, and paste it as the recipient.")]),
          h(".shareable", copyable(location.href, t("Copy link"))),
        ],
        communityAdvice(),
        !isSecureContext && evictionBanner(),
        known.length > 0 && h(".card.list", known),
        form(t("Create account"), isSecureContext ? create : () => add(accountKey())),
        isSecureContext && h("button.secondary", { onclick: restore }, t("Import an account")),
        h("small", t("Had an account here? Accounts are missing after the browser's data is cleared, in a private window, or at another address of this page."), " ",
          t("Each browser and home-screen app has its own accounts."), " ",
          isSecureContext ? t("Import your backup file or words to get yours back.") : NO_IMPORT),
        languageSwitch());
    }

    function create() {
      const skip = minorForm(t("Skip: test money only"), () => add(accountKey()));
      show(t("Choose a passphrase"), h("p.muted", t("It encrypts your key in this browser and in your backup.")), evictionBanner(),
        form(t("Create account"), (values, progress) => addProtected(accountKey(), values, progress), passphraseFields(true)),
        skip, link(t("Back"), welcome));
    }

    function restore() {
      const submit = async ({ file, passphrase }, progress) => {
        const keystore = await readKeystore(file);
        const key = await decryptKey(keystore, passphrase, percent(progress, t("Unlocking")));
        add(key, passphrase.trim() && keystore); // an empty passphrase protects nothing
        noteRestore(key);
      };
      show(t("Import a backup"), form(t("Import"), submit, field(t("Keystore file"), { name: "file", type: "file", autofocus: true }), passphraseField()),
        link(t("Use a recovery phrase, backup words or private key"), recover), link(t("Back"), welcome));
    }

    function recover() {
      const submit = async (values, progress) => {
        const key = await keyFromText(values.secret);
        const other = await (await import("./backup-words.js")).otherReading(values.secret);
        const take = async (chosen, say) => {
          await addProtected(chosen, values, say);
          noteRestore(chosen);
        };
        if (!other) return take(key, progress);
        newPassphrase(values);
        const used = await Promise.all([key, other].map(isUsed));
        if (used.includes(true) && used.includes(false)) return take(used[0] ? key : other, progress);
        const offer = (chosen, isKnown, label) => h(".card", form(label, (_, say) => take(chosen, say),
          row({ picture: identicon(chosen.address), title: shortAddress(chosen.address), detail: isKnown === false && t("Unused on this chain") })));
        show(t("Where are these words from?"), h("p.muted", t("A backup of this page has 25 words. Without the first, they can open two accounts.")),
          offer(other, used[1], t("From this page")), offer(key, used[0], t("From another wallet")), link(t("Back"), recover));
      };
      show(t("Import a phrase or key"),
        form(t("Import"), submit, field(t("Recovery phrase or private key"), { name: "secret", rows: 5, autocorrect: "off", autofocus: true }, t("Or the 25 words of your backup.")), passphraseFields()),
        link(t("Back"), restore));
    }

    const account = chosenAccount();
    if (account && !first) open(account);
    else if (isSecureContext && first === "restore") restore();
    else if (isSecureContext && first === "create") create();
    else welcome();
  });
}
