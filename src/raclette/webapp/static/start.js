// Loader of a page's main module. It is a classic script, so that it also runs where the modules cannot.
const main = document.currentScript?.dataset.main ?? "";
import("./lib/languages.js")
  .then(({ chooseLanguage }) => chooseLanguage())
  .then(() => import(main))
  .catch(error => {
    const message = document.getElementById("loading");
    if (!message) throw error;
    message.textContent = HTMLScriptElement.supports?.("importmap")
      ? "This page could not load one of its scripts. Check your connection, then reload."
      : "This browser is too old for this page. It needs iOS 16.4, Chrome 110 or Firefox 115, or a later version.";
    console.warn(error);
  });
