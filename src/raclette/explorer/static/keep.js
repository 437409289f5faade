// Live updates and copy buttons of explorer pages. The pages also work without this script.
"use strict";

const UNITS = [[31536000, "year"], [2592000, "month"], [86400, "day"], [3600, "hour"], [60, "minute"], [1, "second"]];

function renewAges() {
  for (const time of document.querySelectorAll("time[data-age]")) {
    const seconds = Math.max(0, Math.floor((Date.now() - Date.parse(time.dateTime)) / 1000));
    const [size, unit] = UNITS.find(([size]) => seconds >= size) || UNITS.at(-1);
    const number = Math.floor(seconds / size);
    const text = `${number} ${unit}${number === 1 ? "" : "s"} ago`;
    if (time.textContent !== text) time.textContent = text;
  }
}

// Patches `old` to match `fresh`, changing only what differs, so that selection and focus are kept.
function renew(old, fresh) {
  if (old.isEqualNode(fresh)) return;
  if (old.nodeName !== fresh.nodeName || old.nodeType !== Node.ELEMENT_NODE) return old.replaceWith(fresh);
  for (const name of old.getAttributeNames()) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const {name, value} of fresh.attributes) old.setAttribute(name, value);
  const stays = new Set([...fresh.children].map(child => child.id));
  for (const child of [...old.children]) if (child.id && !stays.has(child.id)) child.remove();
  let place = old.firstChild;
  for (const child of [...fresh.childNodes]) {
    if (place && (place.id || "") === (child.id || "")) {
      const next = place.nextSibling;
      renew(place, child);
      place = next;
    } else old.insertBefore(child, place);
  }
  while (place) {
    const next = place.nextSibling;
    place.remove();
    place = next;
  }
}

// Browsers allow few connections per server, so a hidden page closes its stream.
function keepLive(box) {
  let source = null;
  function hear(event) {
    const row = box.querySelector(".pans");
    const known = new Set([...row.children].map(pan => pan.id));
    const fresh = box.cloneNode(false);
    fresh.innerHTML = JSON.parse(event.data);
    renew(box, fresh);
    for (const pan of row.children) pan.classList.toggle("new", !known.has(pan.id));
    renewAges();
  }
  function look() {
    if (source?.readyState === EventSource.CLOSED) source = null; // a browser gives up after a proxy's error
    if (document.hidden && source) {
      source.close();
      source = null;
    } else if (!document.hidden && !source) {
      source = new EventSource(box.dataset.live);
      source.onmessage = hear;
    }
  }
  document.addEventListener("visibilitychange", look);
  setInterval(look, 5000);
  look();
}

// The clipboard API exists only on HTTPS and localhost; elsewhere the selection is copied.
async function copy(button) {
  if (navigator.clipboard) await navigator.clipboard.writeText(button.dataset.copy);
  else {
    const field = Object.assign(document.createElement("textarea"), {value: button.dataset.copy, className: "unseen"});
    button.after(field);
    field.select();
    const isCopied = document.execCommand("copy");
    field.remove();
    button.focus();
    if (!isCopied) return;
  }
  button.classList.add("done");
  setTimeout(() => button.classList.remove("done"), 1500);
}

document.documentElement.classList.add("can-copy");
document.addEventListener("click", event => event.target.matches("[data-copy]") && copy(event.target));
setInterval(renewAges, 1000);
document.querySelectorAll("[data-live]").forEach(keepLive);
