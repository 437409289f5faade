// Stamps of files. A file is hashed in the browser, and only the hash is sent.
import { hashFile, stamp } from "../lib/actions.js";
import { checksummed, shortAddress, toHex } from "../lib/bytes.js";
import { banner, empty, facts, form, row, sheet } from "../lib/components.js";
import { download, fill, h } from "../lib/dom.js";
import { icon } from "../lib/icons.js";
import { call, query } from "../lib/rpc.js";
import * as storage from "../lib/storage.js";
import { t } from "../lib/texts.js";
import { nameOf } from "./contacts.js";
import { fullTime, pager, when } from "./home.js";
import { badge } from "./profile.js";
import { prepareOwn, review } from "./sending.js";
import { items, session } from "./session.js";

const NO_RECEIPT = {
  "not-final": t("The stamp is not final yet. Try again in a moment."),
  "no-terms": t("This chain's protocol gives no offline receipts. To check the stamp, drop the file on this page."),
};

const fileName = hash => storage.load(`file/${hash}`);

/** Fill the tab's element, and return the function that updates it. */
export function startTab(element) {
  const list = h(".stack.tight"), rows = pager();
  const onchange = ({ target }) => {
    openFiles([...target.files]);
    target.value = "";
  };
  const drop = h("label.drop", h("input.unseen", { type: "file", "aria-label": t("Choose a file to stamp or check"), onchange }),
    empty("stamp", t("Stamp or check a file"), t("Drop it here, or choose one. It stays on your device: only its hash is recorded."), h("span.primary.small", t("Choose a file"))));
  const stampRow = item => row({
    key: item.hash, picture: badge("file"), title: h("bdi", fileName(item.detail) ?? t("File")), detail: shortAddress(item.detail), end: h("small", when(item)),
    onclick: () => showStamp(sheet(t("Your stamp")), t("Your stamp"), item.detail, { transaction: item.hash, ...items().find(({ hash }) => hash === item.hash) }),
  });
  const update = () => {
    const stamps = items().filter(item => item.kind === "stamp" && item.state !== "failed");
    fill(list, stamps.length > 0 && [h("h2", t("Your stamps")), h(".card.list", rows.cut(stamps).map(stampRow))], rows.end(stamps));
  };
  fill(element, drop, list);
  return update;
}

/** Hash the one file of the list. Show its stamps, and offer to add the account's own. */
export async function openFiles([file, ...others]) {
  if (!file) return;
  const progress = h("progress", { "aria-label": t("Hashing"), value: 0 }), opened = sheet(t("Reading the file"), progress);
  try {
    if (others.length) throw new Error(t("Drop one file at a time, not {count}.", { count: others.length + 1 }));
    const onProgress = share => {
      if (!opened.dialog.open) throw new Error("cancelled");
      progress.value = share;
    };
    const bytes = await hashFile(file, onProgress).catch(() => Promise.reject(new Error(t("This file cannot be read. A folder must be packed into one file first."))));
    const hash = toHex(bytes), [own, { count, stamps: [first] }] = await Promise.all([query("stamp", hash, session.key.address), query("stamps", hash)]);
    if (own) return showStamp(opened, t("Already stamped"), hash, own, file.name);
    const author = first && (await nameOf(first.author) ?? checksummed(first.author));
    const earlier = first && banner("good", t("First stamped by {author} on {time}.|First stamped by {author} on {time}; {count} stamps in all.", { author, time: fullTime(first.time), count }));
    const record = await prepareOwn(stamp(bytes)).catch(error => error);
    if (record instanceof Error) return opened.show(t("Not stamped"), earlier, banner("bad", record.message));
    review(opened, record, {
      title: t("Preview"),
      label: t("Stamp file"),
      top: h(".stack.tight.centre", h(".badge.large", icon("file")), h("h3.text", file.name)),
      details: [["SHA-256", h("code", hash.slice(2))], [t("Size"), t("{count} byte|{count} bytes", { count: file.size })]],
      warnings: earlier,
      check: () => storage.save(`file/${hash}`, file.name),
      done: () => [t("File stamped"), h("p.muted", t("Keep the file unchanged, and the receipt with it. Together they prove author and time, even offline.")),
        receiptButton(record.hash, file.name)],
    });
  } catch (error) {
    opened.show(t("Not stamped"), banner("bad", error.message));
  }
}

function showStamp(opened, title, hash, { time, block, transaction }, name = fileName(hash)) {
  opened.show(title, h(".stack.tight.centre", h(".badge.large.good", icon("stamp")), name && h("h3.text", name)),
    facts(time && [t("Time"), fullTime(time)], block && [t("Block"), block], ["SHA-256", h("code", hash.slice(2))]),
    receiptButton(transaction, name ?? hash.slice(2, 18)));
}

function receiptButton(transaction, name) {
  const saving = form(t("Save receipt"), async () => {
    const receipt = await call("raclette_proveTransaction", transaction).catch(error => {
      throw new Error(NO_RECEIPT[error.reason] ?? error.message);
    });
    download(`${name}.receipt.json`, JSON.stringify(receipt, null, 2));
  });
  saving.querySelector("button").className = "secondary";
  return saving;
}
