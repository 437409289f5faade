// The second half of a double click lands on whatever the first half has put under the pointer, such as "Cancel".

/** @param {Element} control */
const labelOf = control => control.getAttribute("aria-label") ?? control.textContent;

/** Ignore that second half, unless it repeats a button that steps or pages: one with the same label that submits nothing. */
export function guardDoubleClicks() {
  /** @type {string | null} */
  let firstLabel = null;
  /** @param {MouseEvent} event */
  const guard = event => {
    const control = /** @type {Element} */ (event.target).closest?.("button, a[href]");
    if (event.detail <= 1) {
      firstLabel = control ? labelOf(control) : null;
    } else if (
      control &&
      (labelOf(control) !== firstLabel || control.matches("form [type=submit], form button:not([type])"))
    ) {
      event.preventDefault();
      event.stopImmediatePropagation();
    }
  };
  document.addEventListener("click", guard, { capture: true });
}
