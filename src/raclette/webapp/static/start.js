// Loader of a page's modules. `webapp/site.py` puts it into the page, so it runs even if no other file arrives.
// For that reason it has its own texts. It avoids `?.` and `??`, which old browsers cannot parse.
{
  /** @type {Record<string, Record<"old" | "missing" | "wait" | "reload", string>>} */
  const TEXTS = {
    en: {
      old: "This browser is too old for this page. It needs iOS 16.4, Chrome 110 or Firefox 115, or a later version.",
      missing: "This page could not load one of its scripts or styles.",
      wait: "The server may be busy. Please wait: the page tries again.",
      reload: "Check your connection, then reload.",
    },
    de: {
      old: "Dieser Browser ist zu alt für diese Seite. Sie braucht mindestens iOS 16.4, Chrome 110 oder Firefox 115.",
      missing: "Diese Seite konnte eine ihrer Dateien nicht laden.",
      wait: "Vielleicht ist der Server ausgelastet. Bitte warten Sie: Die Seite versucht es erneut.",
      reload: "Prüfen Sie Ihre Verbindung und laden Sie die Seite neu.",
    },
    es: {
      old: "Este navegador es demasiado antiguo. La página necesita al menos iOS 16.4, Chrome 110 o Firefox 115.",
      missing: "Esta página no ha podido cargar uno de sus archivos.",
      wait: "Puede que el servidor esté ocupado. Espere: la página lo intentará de nuevo.",
      reload: "Compruebe su conexión y recargue la página.",
    },
    fr: {
      old: "Ce navigateur est trop ancien. Cette page nécessite au moins iOS 16.4, Chrome 110 ou Firefox 115.",
      missing: "Cette page n’a pas pu charger l’un de ses fichiers.",
      wait: "Le serveur est peut-être occupé. Veuillez patienter, la page va réessayer.",
      reload: "Vérifiez votre connexion, puis rechargez la page.",
    },
  };
  const RELOADS_MAX = 6;
  const REPAIR_MS = 10000;
  const RELOADS_KEY = "raclette/reloads";
  const { files, page } = document.documentElement.dataset;
  const code = navigator.languages.map(tag => tag.split("-")[0]).find(one => one in TEXTS) || "en";
  const texts = TEXTS[code];
  /** @type {Set<string>} */
  const examined = new Set();
  let lacksStyle = false;

  const isSupported = () =>
    "supports" in HTMLScriptElement &&
    HTMLScriptElement.supports("importmap") &&
    "timeout" in AbortSignal &&
    "showModal" in document.createElement("dialog");

  /** Return this tab's reloads in a row, and forget them. Without storage they could never end, so none is left. */
  const takeReloads = () => {
    try {
      const reloads = Number(sessionStorage.getItem(RELOADS_KEY));
      sessionStorage.removeItem(RELOADS_KEY);
      return reloads;
    } catch {
      return RELOADS_MAX;
    }
  };

  /**
   * Replace a refusal that the browser has cached for good, as an overloaded proxy may send one.
   * @param {PerformanceEntry} entry
   */
  const repair = async ({ name }) => {
    if (examined.has(name)) return;
    examined.add(name);
    const signal = AbortSignal.timeout(REPAIR_MS);
    try {
      const kept = await fetch(name, { cache: "only-if-cached", mode: "same-origin", signal });
      if (kept.ok || !/immutable/.test(kept.headers.get("cache-control") || "")) return;
      await (await fetch(name, { cache: "reload", signal })).blob();
    } catch {
      // The file is not in the cache, or the next load tries again.
    }
  };

  /** Also repair the files that a page loads only on use. Safari does not tell their status. */
  const watchFiles = () =>
    new PerformanceObserver(list => {
      const entries = /** @type {PerformanceResourceTiming[]} */ (list.getEntries());
      entries.filter(entry => entry.responseStatus === 404).forEach(repair);
    }).observe({ type: "resource", buffered: true });

  /**
   * Reload after a random pause: a browser does not fetch a failed module again. The other files are in its cache.
   * @param {number} reloads
   */
  const reloadLater = reloads => {
    const reload = () => {
      sessionStorage.setItem(RELOADS_KEY, String(reloads + 1));
      location.reload();
    };
    setTimeout(reload, 1000 * 2 ** reloads * (1 + Math.random()));
  };

  /** Return the choice that `lib/languages.js` has stored, if any. */
  const storedLanguage = () => {
    try {
      return JSON.parse(localStorage.getItem("raclette/1/language") || "null");
    } catch {
      return null;
    }
  };

  /** Return the reader's language, or else the browser's, with its catalogue. That travels beside the modules. */
  const fetchLanguage = async () => {
    const { languages, texts: part } = document.documentElement.dataset;
    const offered = `en ${languages}`.split(" ");
    const wanted = [storedLanguage(), ...navigator.languages.flatMap(tag => [tag, tag.split("-")[0]])];
    const chosen = wanted.find(one => offered.includes(one)) || "en";
    if (chosen === "en") return { chosen, catalogue: {} };
    const response = await fetch(`${files}texts/${part}/${chosen}.json`);
    return { chosen, catalogue: await response.json() };
  };

  const start = async () => {
    const message = /** @type {HTMLElement} */ (document.getElementById("loading"));
    const say = (/** @type {string} */ text) => Object.assign(message, { textContent: text, lang: code });
    if (!isSupported()) return say(texts.old);
    const reloads = takeReloads();
    watchFiles();
    try {
      const loaded = new Promise(done => addEventListener("load", done));
      const [{ chosen, catalogue }] = await Promise.all([fetchLanguage(), loaded]);
      if (lacksStyle) throw new Error("a style sheet has not arrived");
      const { Language, setLanguage } = await import(`${files}lib/texts.js`);
      setLanguage(new Language(chosen, catalogue));
      await import(`${files}${page}/main.js`);
    } catch (error) {
      if (!message.isConnected) throw error;
      console.warn(error);
      say(`${texts.missing} ${reloads < RELOADS_MAX ? texts.wait : texts.reload}`);
      await Promise.all(performance.getEntriesByType("resource").map(repair));
      if (reloads < RELOADS_MAX) reloadLater(reloads);
    }
  };

  /** @param {Event} event */
  const noteMissingStyle = ({ target }) => {
    if (target instanceof HTMLLinkElement && target.rel === "stylesheet") lacksStyle = true;
  };

  addEventListener("error", noteMissingStyle, true);
  addEventListener("DOMContentLoaded", start);
}
