// Line icons on a grid of 24, and identicons.
import { sha256 } from "@noble/hashes/sha2.js";
import { utf8ToBytes } from "@noble/hashes/utils.js";
import { svg } from "./dom.js";

const PATHS = {
  up: "M12 19V5M6 11l6-6 6 6",
  down: "M12 5v14M6 13l6 6 6-6",
  back: "M15 5l-7 7 7 7",
  next: "M9 5l7 7-7 7",
  plus: "M12 5v14M5 12h14",
  minus: "M5 12h14",
  people: "M12.5 8a3.5 3.5 0 11-7 0 3.5 3.5 0 017 0zM3 20a6 5.5 0 0112 0M16 4.7a3.5 3.5 0 010 6.6M18 15.2a5.5 5.5 0 013 4.8",
  close: "M6 6l12 12M18 6L6 18",
  check: "M5 12.5l4.5 4.5L19 7.5",
  wallet: "M4 7.5V17a2 2 0 002 2h12a2 2 0 002-2v-6a2 2 0 00-2-2H6a2 2 0 010-4h11M16 14h.01",
  chat: "M6 5h12a2 2 0 012 2v8a2 2 0 01-2 2h-7l-4 3.5V17H6a2 2 0 01-2-2V7a2 2 0 012-2z",
  vote: "M7 15V5h10v10M4 12v7h16v-7M4 15h16M10 9.8l1.5 1.5 2.7-2.8",
  stamp: "M5 20.5h14M5 17v-2a2 2 0 012-2h3V9.2a3.3 3.3 0 114 0V13h3a2 2 0 012 2v2z",
  file: "M13 3H7a2 2 0 00-2 2v14a2 2 0 002 2h10a2 2 0 002-2V9zM13 3v6h6",
  qr: "M4 4h6v6H4zM14 4h6v6h-6zM4 14h6v6H4zM14 14h2v2h-2zM18 18h2v2h-2zM20 14h.01M14 20h.01",
  at: "M15.5 12a3.5 3.5 0 11-7 0 3.5 3.5 0 017 0v1a2.5 2.5 0 005 0v-1a8.5 8.5 0 10-4 7.2",
  lock: "M7 11h10a2 2 0 012 2v5a2 2 0 01-2 2H7a2 2 0 01-2-2v-5a2 2 0 012-2zM8 11V8a4 4 0 018 0v3",
  shield: "M12 3l7.5 3v6c0 4.5-3.5 7.5-7.5 9-4-1.5-7.5-4.5-7.5-9V6zM9 12l2.2 2.2L15 10",
  alert: "M12 4l9 16H3zM12 10v4M12 17h.01",
  copy: "M10 9h9a1 1 0 011 1v9a1 1 0 01-1 1h-9a1 1 0 01-1-1v-9a1 1 0 011-1zM5 15a1 1 0 01-1-1V5a1 1 0 011-1h9a1 1 0 011 1",
  save: "M12 4v11M7.5 10.5L12 15l4.5-4.5M5 20h14",
  info: "M21 12a9 9 0 11-18 0 9 9 0 0118 0zM12 11v5M12 8h.01",
  code: "M9 8l-4 4 4 4M15 8l4 4-4 4",
};

export const icon = name => svg("svg", { class: "icon", viewBox: "0 0 24 24", "aria-hidden": "true" }, svg("path", { d: PATHS[name] }));

/** Return a round picture that depends only on the text, such as an address. */
export function identicon(text) {
  const seed = sha256(utf8ToBytes(text.toLowerCase())), hue = seed[0] * 360 / 256;
  const colour = (turn, light) => `hsl(${Math.round(hue + turn) % 360} 64% ${light}%)`;
  const disc = (i, r, fill) => {
    const angle = (seed[1] / 256 + i / 3 + seed[2 + i] / 1500) * 2 * Math.PI, far = 9 + seed[5 + i] / 40;
    return svg("circle", { cx: (20 + far * Math.cos(angle)).toFixed(1), cy: (20 + far * Math.sin(angle)).toFixed(1), r, fill });
  };
  return svg("svg", { class: "avatar", viewBox: "0 0 40 40", "aria-hidden": "true" },
    svg("rect", { width: 40, height: 40, fill: colour(0, 56) }),
    disc(0, 18, colour(30 + seed[8] / 6, 68)), disc(1, 13, colour(330 - seed[9] / 6, 42)), disc(2, 7, colour(150 + seed[10] / 4, 84)));
}
