// The part of the DOM that the pages use, without layout.
class Text {
  parentNode = null;

  constructor(text) {
    this.textContent = String(text);
  }

  isEqualNode(other) {
    return other instanceof Text && other.textContent === this.textContent;
  }
}

export class Element {
  parentNode = null;
  childNodes = [];
  attributes = {};
  className = "";
  #listeners = [];

  constructor(tag) {
    this.localName = tag;
  }

  /** Build the tree that `recorder.js` has recorded. */
  static from({ tag, attributes, children }) {
    const element = new Element(tag);
    for (const [name, value] of attributes) element.setAttribute(name, value);
    element.append(...children.map(child => (child.tag ? Element.from(child) : child)));
    return element;
  }

  setAttribute(name, value) {
    this.attributes[name] = String(value);
  }
  getAttribute(name) {
    return this.attributes[name] ?? null;
  }
  hasAttribute(name) {
    return name in this.attributes;
  }
  removeAttribute(name) {
    delete this.attributes[name];
  }
  get hidden() {
    return this.hasAttribute("hidden");
  }
  set hidden(isHidden) {
    if (isHidden) this.setAttribute("hidden", "");
    else this.removeAttribute("hidden");
  }
  get value() {
    if (this.localName === "select" && !this.hasAttribute("value")) {
      return (this.querySelector("[selected]") ?? this.firstChild).value;
    }
    return this.attributes.value ?? "";
  }
  set value(text) {
    this.setAttribute("value", text);
  }
  get rel() {
    return this.attributes.rel ?? "";
  }
  get src() {
    return this.attributes.src ?? "";
  }
  get dataset() {
    return new Proxy(this.attributes, { get: (all, name) => all[`data-${name}`] });
  }
  get form() {
    return this.closest("form");
  }
  get elements() {
    const inputs = [...this.querySelectorAll("input"), ...this.querySelectorAll("textarea")];
    const byName = Object.fromEntries(inputs.map(input => [input.attributes.name, input]));
    return { ...byName, [Symbol.iterator]: () => inputs.values() };
  }
  get validity() {
    return { badInput: false };
  }
  get classList() {
    return { add() {}, remove() {}, toggle() {} };
  }

  get textContent() {
    return this.childNodes.map(child => child.textContent).join("");
  }
  set textContent(text) {
    this.replaceChildren(text);
  }
  get children() {
    return this.childNodes.filter(child => child instanceof Element);
  }
  get firstChild() {
    return this.childNodes[0];
  }
  get lastChild() {
    return this.childNodes.at(-1);
  }
  get isConnected() {
    return this.closest("html") !== null;
  }
  append(...children) {
    this.childNodes.push(...children.map(child => this.#adopt(child)));
  }
  prepend(...children) {
    this.childNodes.unshift(...children.map(child => this.#adopt(child)));
  }
  replaceChildren(...children) {
    for (const child of this.childNodes.splice(0)) child.parentNode = null;
    this.append(...children);
  }
  removeChild(child) {
    this.childNodes.splice(this.childNodes.indexOf(child), 1);
    child.parentNode = null;
  }
  remove() {
    this.parentNode?.removeChild(this);
  }
  replaceWith(other) {
    const parent = this.parentNode;
    parent.replaceChildren(...parent.childNodes.map(child => (child === this ? other : child)));
  }
  #adopt(child) {
    const node = child instanceof Element || child instanceof Text ? child : new Text(child);
    node.parentNode?.removeChild(node);
    node.parentNode = this;
    return node;
  }
  contains(node) {
    return Boolean(node) && (node === this || this.contains(node.parentNode));
  }
  isEqualNode(other) {
    return (
      this.localName === other?.localName &&
      this.childNodes.length === other.childNodes.length &&
      Object.keys(this.attributes).every(name => this.attributes[name] === other.attributes[name]) &&
      this.childNodes.every((child, place) => child.isEqualNode(other.childNodes[place]))
    );
  }

  /** Test a selector without combinators, such as `dialog[open]`, `.card`, `#app` or `:checked`. */
  matches(selector) {
    return selector.split(/(?=[.#:[])/).every(part => {
      if (part[0] === ".") return this.className.split(" ").includes(part.slice(1));
      if (part[0] === "#") return this.attributes.id === part.slice(1);
      if (part[0] === ":") return Boolean(this[part.slice(1)]);
      if (part[0] !== "[") return this.localName === part;
      const [name, value] = part.replace(/[[\]"]/g, "").split("=");
      return value ? this.attributes[name] === value : this.hasAttribute(name);
    });
  }
  closest(selector) {
    return this.matches(selector) ? this : (this.parentNode?.closest(selector) ?? null);
  }
  querySelectorAll(selector) {
    const [first, ...rest] = selector.split(" ");
    const found = this.#descendants([]).filter(element => element.matches(first));
    return rest.length ? found.flatMap(element => element.querySelectorAll(rest.join(" "))) : found;
  }
  querySelector(selector) {
    return this.querySelectorAll(selector)[0] ?? null;
  }
  #descendants(found) {
    for (const child of this.childNodes) {
      if (child instanceof Text) continue;
      found.push(child);
      child.#descendants(found);
    }
    return found;
  }

  addEventListener(type, listener) {
    this.#listeners.push({ type, listener });
  }
  removeEventListener(type, listener) {
    this.#listeners = this.#listeners.filter(one => one.type !== type || one.listener !== listener);
  }
  /** Call the listeners of this element and of its ancestors. */
  fire(type, details = {}) {
    for (const { listener } of this.#listeners.filter(one => one.type === type)) {
      listener({ type, target: this, preventDefault() {}, ...details });
    }
    this.parentNode?.fire(type, { target: this, ...details });
  }
  click() {
    this.fire("click");
  }
  focus() {}

  /** Return no coordinates: these pages have no layout. */
  getBoundingClientRect() {
    return {};
  }

  get open() {
    return this.hasAttribute("open");
  }
  showModal() {
    this.setAttribute("open", "");
  }
  close() {
    this.removeAttribute("open");
    this.fire("close");
  }
}

export class Document extends Element {
  readyState = "loading";
  hidden = false;
  visibilityState = "visible";

  constructor(tree) {
    super("#document");
    this.documentElement = Element.from(tree);
    this.append(this.documentElement);
    this.head = this.querySelector("head");
    this.body = this.querySelector("body");
    this.activeElement = this.body;
  }

  createElement(tag) {
    return new Element(tag);
  }
  createElementNS(_, tag) {
    return new Element(tag);
  }
  execCommand() {
    return false;
  }
  getElementById(id) {
    return this.querySelector(`#${id}`);
  }
}

export class FormData extends Map {
  constructor(form) {
    super();
    for (const { attributes, value, checked } of form.elements) {
      if (!["checkbox", "radio"].includes(attributes.type)) this.set(attributes.name, value);
      else if (checked) this.set(attributes.name, value || "on");
    }
  }
}
