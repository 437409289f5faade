// The generator: it plays the plan's scene, with progress on standard error, and prints the figures as JSON.
import { monitorEventLoopDelay } from "node:perf_hooks";
import { messagesIn, nameOf, texts } from "./connection.mjs";
import { acknowledged, count, figures, now, percentile, times } from "./figures.mjs";
import { plan } from "./plan.mjs";
import { noteShownErrors, voters, wallets } from "./scenes.mjs";
import { noteScriptError } from "./window.mjs";

const PROGRESS_MS = 10_000;

function printProgress() {
  const shown = `${times.shown.length} of ${figures.planned} shown`;
  console.error(`  ${now().toFixed()} s: ${times.load.length} pages loaded, ${shown}, ${figures.refusals} refusals`);
}

function compareWithChromium() {
  const calls = plan.visit.bodies.flatMap(messagesIn).map(nameOf);
  const missing = [...calls.filter(name => !figures.calls[name]), ...plan.visit.files.filter(url => !texts.has(url))];
  if (missing.length) count(figures.problems, `only Chromium made ${missing.length} requests, such as ${missing[0]}`);
}

// As in a browser, an exception of one page's script ends nothing else.
process.on("uncaughtException", noteScriptError);
setInterval(printProgress, PROGRESS_MS);
const lag = monitorEventLoopDelay();
lag.enable();
await { voters, wallets }[plan.name]();
noteShownErrors();
compareWithChromium();

const { user, system } = process.cpuUsage();
const results = {
  ...figures,
  hashes: [...acknowledged],
  shown: times.shown.length,
  shown_p50_s: percentile(times.shown, figures.planned, 0.5),
  shown_p95_s: percentile(times.shown, figures.planned, 0.95),
  shown_max_s: percentile(times.shown, figures.planned, 1),
  load_p95_s: percentile(times.load, times.load.length + figures.dead_pages, 0.95),
  generator_cpu_s: (user + system) / 1e6,
  generator_lag_p99_s: lag.percentile(99) / 1e9,
  generator_megabytes: process.memoryUsage.rss() / 1e6,
  duration_s: now(),
};
process.stdout.write(JSON.stringify(results), () => process.exit());
