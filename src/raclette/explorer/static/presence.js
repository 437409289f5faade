// The notice of an open explorer page that its node does not answer.
const PAUSE_MS = 4000;
const TIMEOUT_MS = 10_000;
const TOO_MANY_REQUESTS = 429;
const GONE = "This node does not answer. The page shows what the node last sent, and keeps trying.";

const place = /** @type {HTMLElement} */ (document.getElementById("presence"));
const notice = Object.assign(document.createElement("p"), { className: "notice failed", textContent: GONE });

async function isAnswering() {
  try {
    const response = await fetch(String(place.dataset.probe), { signal: AbortSignal.timeout(TIMEOUT_MS) });
    return response.ok || response.status === TOO_MANY_REQUESTS;
  } catch {
    return false;
  }
}

async function watch() {
  if (!document.hidden) {
    if (await isAnswering()) notice.remove();
    else if (!notice.isConnected) place.append(notice);
  }
  setTimeout(watch, PAUSE_MS);
}

setTimeout(watch, PAUSE_MS);
