// Loader of a page's modules. Each page fetches them as a browser does, and runs them with its own globals.
import { SourceTextModule, SyntheticModule } from "node:vm";
import { texts } from "./connection.mjs";
import { plan } from "./plan.mjs";
import { SHARED, shortcut } from "./shortcuts.mjs";
import { createWindow } from "./window.mjs";

const sharedWindow = createWindow(plan.origin, {});
const { imports } = JSON.parse(sharedWindow.document.querySelector("script[type=importmap]").textContent);
const GLOBALS = Object.keys(sharedWindow);
const compiledFiles = new Map();
const sharedModules = new Map();

function once(results, key, compute) {
  if (!results.has(key)) results.set(key, compute());
  return results.get(key);
}

function resolve(specifier, base) {
  const name = Object.keys(imports).find(key => (key.endsWith("/") ? specifier.startsWith(key) : specifier === key));
  return new URL(name ? imports[name] + specifier.slice(name.length) : specifier, base).href;
}

/** Return a fetched module's source and bytecode, and the URL of each of its imports. */
function compiled(url) {
  return once(compiledFiles, url, () => {
    // Node.js has no dynamic import in a module from bytecode.
    const text = texts.get(url).replace(/\bimport\(/g, "import.meta.load(");
    const names = GLOBALS.filter(name => !new RegExp(`^(export )?(const|let|function) ${name}\\b`, "m").test(text));
    const source = `const { ${names} } = import.meta.window; ${text}`;
    const module = new SourceTextModule(source, { identifier: url });
    const needs = new Map(module.dependencySpecifiers.map(specifier => [specifier, resolve(specifier, url)]));
    return { source, needs, cachedData: module.createCachedData() };
  });
}

function shared(url) {
  return once(sharedModules, url, async () => {
    const { namespace } = await sharedLoader.evaluate(url);
    const module = new SyntheticModule(Object.keys(namespace), () => {
      for (const [name, value] of Object.entries(namespace)) module.setExport(name, shortcut(name, value));
    });
    await module.link(() => {});
    await module.evaluate();
    return module;
  });
}

export class Loader {
  #downloads = new Map();
  #modules = new Map();
  #linking = Promise.resolve();

  constructor(window, connection) {
    this.window = window;
    this.connection = connection;
  }

  /** Fetch a file once for this page. As in Chromium, a failure lasts until the page is loaded again. */
  download(url) {
    return once(this.#downloads, url, () => this.connection.download(url));
  }

  /** Fetch a module with all that it imports, and run it. */
  async import(url) {
    await this.#downloadTree(url, new Set());
    return this.evaluate(url);
  }

  /** Run a module whose files have arrived. */
  async evaluate(url) {
    const module = await this.#module(url);
    const linker = (specifier, { identifier }) => this.#module(compiled(identifier).needs.get(specifier));
    // Node.js cannot link two overlapping trees at once.
    this.#linking = this.#linking.then(() => module.status === "unlinked" && module.link(linker));
    await this.#linking;
    await module.evaluate();
    return module;
  }

  async #downloadTree(url, seen) {
    if (seen.has(url)) return;
    seen.add(url);
    await this.download(url);
    await Promise.all([...compiled(url).needs.values()].map(needed => this.#downloadTree(needed, seen)));
  }

  #module(url) {
    if (this !== sharedLoader && SHARED.test(url)) return shared(url);
    const { source, cachedData } = compiled(url);
    const load = async specifier => (await this.import(resolve(String(specifier), url))).namespace;
    const options = {
      identifier: url,
      cachedData,
      initializeImportMeta: meta => Object.assign(meta, { url, load, window: this.window }),
    };
    return once(this.#modules, url, () => new SourceTextModule(source, options));
  }
}

const sharedLoader = new Loader(sharedWindow, null);
