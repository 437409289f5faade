// A person's browser with one tab, and what the person can do there.
import { setTimeout as sleep } from "node:timers/promises";
import { Connection, texts } from "./connection.mjs";
import { figures, now, times } from "./figures.mjs";
import { Loader } from "./modules.mjs";
import { plan } from "./plan.mjs";
import { createWindow, noteScriptError, Storage } from "./window.mjs";

// Loading a page takes this process about 50 ms, so a larger crowd also waits longer for it.
const PATIENCE_S = Math.max(60, plan.size / 10);
// Styles, fonts and pictures. The loader finds the scripts.
const ASSETS = plan.visit.files.filter(url => !url.endsWith(".js"));

export class Visitor {
  connection = new Connection();
  localStorage = new Storage();
  sessionStorage = new Storage();

  constructor(person) {
    this.person = person;
    Object.assign(this.localStorage, person.storage);
  }

  get document() {
    return this.window.document;
  }

  /** Open a page and wait for a text of its first screen. Throws if the page is dead. */
  async open(url, text) {
    const start = now();
    this.navigate(url);
    try {
      await this.sees(text);
    } catch (error) {
      figures.dead_pages++;
      throw error;
    }
    times.load.push(now() - start);
  }

  navigate(url) {
    if (this.window) this.window.closed = true;
    this.window = createWindow(url, this);
    this.#load(new Loader(this.window, this.connection), url.split("#")[0]).catch(noteScriptError);
  }

  async #load(loader, url) {
    const { document } = loader.window;
    await loader.download(url);
    const links = document
      .querySelectorAll("link")
      .map(link => loader.download(new URL(link.attributes.href, url).href).catch(() => link.fire("error")));
    for (const file of ASSETS) loader.download(file).catch(noteScriptError);
    for (const [place, script] of document.querySelectorAll("script").entries()) {
      if (script.attributes.type === "importmap") continue;
      const address = new URL(script.src || `#${place}`, url).href;
      document.currentScript = script;
      if (script.src) {
        script.setAttribute("src", address);
        await loader.download(address).then(
          () => loader.import(address),
          () => script.fire("error"),
        );
      } else {
        texts.set(address, script.textContent);
        await loader.evaluate(address);
      }
    }
    document.fire("DOMContentLoaded");
    await Promise.all(links);
    document.readyState = "complete";
    document.fire("load");
  }

  /** Wait until the page has a text. It is noticed at most 25 ms or 3 % late. Throws after PATIENCE_S. */
  async sees(text) {
    const start = now();
    while (!this.document.body.textContent.includes(text)) {
      const waited = now() - start;
      if (waited > PATIENCE_S) throw new Error(`no "${text}" after ${PATIENCE_S} s; ${this.#complaints()}`);
      await sleep(Math.max(25, 30 * waited));
    }
  }

  #complaints() {
    const shown = ["#loading", ".banner.bad", "[role=alert]"].flatMap(one => this.document.querySelectorAll(one));
    return (
      shown
        .map(element => element.textContent)
        .join(" ")
        .trim() || "the page shows no error"
    );
  }

  /** Press the button whose label begins with a text, in the open sheet if there is one. */
  press(label) {
    const top = this.document.querySelector("dialog[open]") ?? this.document;
    const button = top.querySelectorAll("button").find(one => one.textContent.startsWith(label));
    if (!button) throw new Error(`the page has no button "${label}"`);
    button.fire("pointerdown");
    button.fire("click");
    button.closest("form")?.fire("submit");
  }
}
