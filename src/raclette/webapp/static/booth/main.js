// Entry point of the election pages: the choice of a page by the URL's path. `webapp/site.py` has the routes.
import { banner } from "../lib/components.js";
import { guardDoubleClicks } from "../lib/dom.js";
import { watchNode } from "../lib/horizon.js";
import { NodeError, chainInfo } from "../lib/rpc.js";
import { t } from "../lib/texts.js";
import { FINAL, LATEST, ask, pause } from "./chain.js";
import { lossOfLink } from "./last-ballot.js";
import { markSample, outcome, root, show, title } from "./parts.js";
import { fitsLink } from "./pins.js";
import { followChain } from "./polling.js";
import { drawNotices } from "./sending.js";

if (!location.hash) history.replaceState(null, "", location.href.replace("%23", "#")); // as some mail programs write it
const PAGES = { vote: "./voter.js", trustee: "./trustee.js", organiser: "./organiser.js", "": "./public.js" };
const [, name, role = ""] = location.pathname.split("/").filter(Boolean);
const stop = (headline, text, loss = "") => show(headline + loss, () => [title(t("Elections")), loss && banner("bad", loss), outcome("alert.bad", headline, text)]);

/** Return the election or the list if the page can start, and else say why not. */
async function lookUp() {
  try {
    if (!name) return (await Promise.all([ask(LATEST, "elections", 0), chainInfo()]))[0];
    const [found, chain] = await Promise.all([ask(FINAL, "election", name), followChain()]);
    if (found && role !== "vote") await markSample(found.organiser); // the voter's page asks beside its own reads
    if (found && !fitsLink(found, chain)) {
      stop(t("This link is for another election"), t("This server has an election of that name, but not the one that your link names. Check that the link is complete, and tell the trustees."), await lossOfLink(name));
      return false;
    }
    if (found) return found;
    if (await ask(LATEST, "election", name)) show("new", () => [title(t("Elections")), outcome(null, t("This election is not final yet"), t("The page continues when it is in a final block."))]);
    else stop(t("Unknown election"), t("This chain has no secret election \"{name}\". Check that the address is complete.", { name }), await lossOfLink(name));
  } catch (error) {
    const isLacking = error instanceof NodeError && error.reason === "unknown-query";
    stop(isLacking ? t("No secret elections") : t("The node does not answer"), isLacking ? t("They need a chain of poll or community whose genesis has secretBallots.") : error.message);
  }
  return false;
}

addEventListener("hashchange", () => { // another link was opened in this tab, perhaps by the next voter
  root.remove();
  location.reload();
});
guardDoubleClicks();
const page = await import(name ? PAGES[role] : new URLSearchParams(location.search).has("new") ? "./announce.js" : "./overview.js");
document.getElementById("app").replaceChildren(root); // until here, `start.js` handles a missing file
drawNotices({ election: role ? name : undefined });
let found;
while (!(found = await lookUp())) await pause(2000);
watchNode(chainInfo);
page.start(name, found);
