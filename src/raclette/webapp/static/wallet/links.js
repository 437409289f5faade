// The page's own links, `ORIGIN/#/PATH/ARGUMENT`, whether they are opened or pasted.
import { t } from "../lib/texts.js";

// Mail programs may encode the `#`, or all that follows it, and may add a query before it.
const LINK = /(https?:\/\/[^/?#\s]+)\S*?(?:#|%23)(\/|%2F)([^\s<>]*)/i;

/**
 * Return the parts of the link in a text, with its repaired `hash`; null if there is none.
 * Throws for a link of another site, whose names and money may be those of another chain.
 * @param {string} text
 * @param {string} origin
 */
export function readLink(text, origin = location.origin) {
  const [, site, slash, tail] = LINK.exec(text) ?? [];
  if (!site) return null;
  if (new URL(site).origin !== origin)
    throw new Error(t("This link belongs to another page, {site}. Open it there.", { site }));
  const decoded = slash === "/" ? tail : tail.replace(/%([0-7][0-9a-f])/gi, code => decodeURIComponent(code));
  // The sentence's full stop or bracket may follow. In a query, it may be part of the message.
  const route = decoded.includes("?") ? decoded : decoded.replace(/[.,;!)\]]+$/, "");
  const [path, ...rest] = route.split("/");
  return { path, argument: rest.join("/"), hash: `#/${route}` };
}

/** Repair the link in the address bar, and return its parts. */
export function openedLink() {
  const link = readLink(location.href);
  if (link && link.hash !== location.hash) history.replaceState(null, "", `/${link.hash}`);
  return link ?? { path: "", argument: "" };
}

/**
 * Return the name or address in a link to an account, and any other text unchanged. Throws for other links.
 * @param {string} text
 */
export function accountIn(text) {
  const link = readLink(text);
  if (link && ["pay", "chat", "treasury"].includes(link.path)) return link.argument.split("?")[0];
  if (text.includes("://")) throw new Error(t("This link names no account."));
  return text;
}
