// Components of `style.css`: sheets, forms, banners, rows and notices.
import { fill, h } from "./dom.js";
import { icon } from "./icons.js";
import { t } from "./texts.js";

/** @typedef {(values: any, progress: (text: string) => boolean) => any} Submit */

let lastId = 0;
const isShown = element => element.isConnected && element.closest("dialog")?.open !== false;

/** Show a form's progress. Throws if the user has left the form, which ends its work. */
export function proceed(progress, text) {
  if (!progress(text)) throw new Error(t("Cancelled."));
}

/** Return a listener for the share of work that is done, which calls `proceed`. */
export const percent = (progress, verb) => share => proceed(progress, `${verb}… ${Math.round(100 * share)} %`);

/** Open a modal sheet. Return {show(title, ...children), close(), dialog}; `show` replaces its content. */
export function sheet(title, ...children) {
  const heading = h("h2", { id: `sheet-${++lastId}`, tabindex: -1 }), body = h(".stack");
  const close = () => dialog.close(), opener = document.activeElement?.dataset.key;
  const onclose = () => {
    dialog.remove();
    if (opener && document.activeElement === document.body) document.querySelector(`[data-key="${CSS.escape(opener)}"]`)?.focus();
  };
  const dialog = h("dialog.sheet", { "aria-labelledby": heading.id, onclose },
    h("header", heading, h("button.round", { "aria-label": t("Close"), onclick: close }, icon("close"))), body);
  const show = (text, ...content) => {
    fill(heading, text);
    body.replaceChildren(...h("div", content).childNodes);
    (body.querySelector("[autofocus]") ?? heading).focus();
  };
  document.body.append(dialog);
  dialog.showModal();
  show(title, children);
  return { show, close, dialog };
}

/** Return a labelled input; `attributes.name` is its key in a form's values. With `rows`, it is a text area. */
export function field(label, attributes, hint) {
  const id = `field-${++lastId}`;
  const usual = { id, autocomplete: "off", autocapitalize: "none", spellcheck: "false", "aria-describedby": hint && `${id}-hint` };
  return h(".field", h("label", { for: id }, label), h(attributes.rows ? "textarea" : "input", { ...usual, ...attributes }), hint && h("small", { id: `${id}-hint` }, hint));
}

/**
 * Return a form with a button. `submit(values, progress)` runs once at a time, and its error is shown.
 * `progress(text)` replaces the button's label meanwhile, and returns whether the form is still shown.
 * @param {Submit} submit
 */
export function form(label, submit, ...children) {
  const problem = h("p.problem", { role: "alert" }), button = h("button.primary", label);
  const progress = (text = label) => {
    fill(button, text);
    return isShown(button);
  };
  const onsubmit = async event => {
    event.preventDefault();
    if (button.hasAttribute("aria-disabled")) return;
    button.setAttribute("aria-disabled", "true"); // `disabled` would drop the focus
    fill(problem);
    try {
      // The browser gives a date such as 31 June the value of an empty field.
      for (const { validity, labels } of event.target.elements) {
        if (validity.badInput) throw new Error(t("“{label}” is incomplete or does not exist. Correct it.", { label: labels[0].textContent }));
      }
      await submit(Object.fromEntries(new FormData(event.target)), progress);
    } catch (error) {
      fill(problem, error.message);
    }
    button.removeAttribute("aria-disabled");
    fill(button, label);
  };
  return h("form.stack", { onsubmit, novalidate: true }, children, problem, button);
}

/** @type {typeof form} Return a form with a secondary button. */
export function minorForm(label, submit, ...children) {
  const element = form(label, submit, children);
  element.lastChild.className = "secondary";
  return element;
}

/** Return a message in a box. `kind` is "info", "good", "warn" or "bad". */
export const banner = (kind, text, action) =>
  h(`.banner.${kind}`, icon({ info: "info", good: "shield" }[kind] ?? "alert"), h("p", text), action);

/** Return the banner for plain HTTP outside loopback, or null on a secure origin. */
export const insecureBanner = () =>
  isSecureContext ? null : banner("warn", [h("b", t("Test money only."), " "), t("This connection is not encrypted.")]);

export const empty = (name, title, text, action) => h(".empty", h(".badge.large", icon(name)), h("h3", title), h("p", text), action);

/** Return a list of [name, value] pairs; empty entries are left out. */
export const facts = (...pairs) => h("dl.facts", pairs.filter(Boolean).map(([name, value]) => h("div", h("dt", name), h("dd", value))));

/** Return a row of a list: a link with `href`, a button with `onclick`. */
export function row({ picture, title, detail, end, key = undefined, ...attributes }) {
  const tag = attributes.href ? "a" : attributes.onclick ? "button" : "div";
  return h(`${tag}.row`, { "data-key": key, ...attributes }, picture, h("span.lines", h("b", title), detail && h("small", detail)), end && h("span.end", end));
}

const notices = h(".toasts", { role: "status" });
document.body.append(notices);

/** Show a short notice for some seconds. */
export function toast(text) {
  const notice = h(".toast", text);
  notices.replaceChildren(notice);
  setTimeout(() => notice.remove(), 5000);
}

/** Return a selectable text with a button, named `label`, that copies it. Plain HTTP has no clipboard API. */
export function copyable(text, label) {
  const shown = h("code", text), said = h("span.unseen", { role: "status" });
  const onclick = async () => {
    getSelection().selectAllChildren(shown);
    const isCopied = document.execCommand("copy");
    fill(button, icon(isCopied ? "check" : "copy"));
    fill(said, isCopied ? t("Copied") : t("Selected"));
  };
  const button = h("button.round", { type: "button", "aria-label": label, onclick }, icon("copy"));
  return h(".copyable", shown, button, said);
}

/** Return a link in one line, to copy, and to share where the device can. */
export function shareable(url) {
  const share = () => navigator.share({ url }).catch(() => {}); // it rejects when the user closes the device's sheet
  return h(".stack.tight.shareable", copyable(url, t("Copy link")), navigator.share && h("button.secondary", { onclick: share }, t("Share link")));
}
