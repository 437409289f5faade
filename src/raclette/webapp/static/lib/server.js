// Requests to the page's server, and the notices that it is busy or has other files than this page has loaded.
import { banner } from "./components.js";
import { fill, h } from "./dom.js";
import { t } from "./texts.js";

const TIMEOUT_MS = 20_000;
const BUSY = [429, 503];
// A proxy's answer if the node is down, or has closed one of too many connections. Only the first lasts.
const BAD_GATEWAY = 502;
// Each pause before a repetition is between once and twice as long.
const PAUSES_MS = [1000, 2000, 4000, 8000];
const OWN_DIGEST = /\/v\/(\w+)\//.exec(import.meta.url)?.[1];

const notices = h(".server-notices", { role: "status" });
document.body.prepend(notices);
let waiting = 0;
let isOutdated = false;

/** @param {number} pause */
const wait = pause => new Promise(done => setTimeout(done, pause * (1 + Math.random())));

function drawNotices() {
  const reload = h("button.link", { type: "button", onclick: () => location.reload() }, t("Reload"));
  fill(
    notices,
    waiting > 0 && banner("warn", t("The server is busy. Please wait: this page keeps trying.")),
    isOutdated && banner("info", t("This page has a new version."), reload),
  );
}

/**
 * Post a JSON text. Throws without a connection.
 * @param {string} body
 */
export async function postOnce(body) {
  const headers = { "content-type": "application/json" };
  const response = await fetch("/", { method: "POST", headers, body, signal: AbortSignal.timeout(TIMEOUT_MS) });
  const digest = response.headers.get("raclette-pages");
  if (!isOutdated && OWN_DIGEST && digest && digest !== OWN_DIGEST) {
    isOutdated = true;
    drawNotices();
  }
  return response;
}

/**
 * Post a JSON text, and repeat it once if a proxy has not reached the node.
 * @param {string} body
 */
async function postThroughProxy(body) {
  const response = await postOnce(body);
  if (response.status !== BAD_GATEWAY) return response;
  await wait(PAUSES_MS[0]);
  return postOnce(body);
}

/**
 * Post a JSON text, and repeat it while the server is busy. Throws if it stays so, and without a connection.
 * @param {string} body
 */
export async function post(body) {
  let response = await postThroughProxy(body);
  if (!BUSY.includes(response.status)) return response;
  waiting += 1;
  drawNotices();
  try {
    for (const pause of PAUSES_MS) {
      await wait(pause);
      response = await postThroughProxy(body);
      if (!BUSY.includes(response.status)) return response;
    }
    throw new Error(`the server still answers with status ${response.status}`);
  } finally {
    waiting -= 1;
    drawNotices();
  }
}
