// A tab's history, which outlasts reloads. All its entries belong to one document.
import { after } from "./clock.mjs";

export class History {
  #earlier = [];
  state = null;

  constructor(tab) {
    this.tab = tab;
  }

  pushState(state, title, address) {
    this.#earlier.push({ state: this.state, href: this.tab.window.location.href });
    this.replaceState(state, title, address);
  }

  replaceState(state, _title, address) {
    const { location } = this.tab.window;
    this.state = state;
    location.href = new URL(address ?? location, location);
  }

  back() {
    after(0, () => {
      const entry = this.#earlier.pop();
      if (!entry) return;
      const { location, document } = this.tab.window;
      const changesHash = new URL(entry.href).hash !== location.hash;
      this.replaceState(entry.state, "", entry.href);
      document.fire("popstate");
      if (changesHash) document.fire("hashchange");
    });
  }
}
