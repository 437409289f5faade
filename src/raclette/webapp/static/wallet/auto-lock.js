// Locks an account with a passphrase after its tab was hidden for a while.
const LOCK_MS = 300_000;

/** @param {() => boolean} hasPassphrase */
export function lockWhenHidden(hasPassphrase) {
  let hiddenAt = Date.now();
  /** @type {number | undefined} */
  let timer;

  function lock() {
    if (!hasPassphrase()) return;
    document.body.replaceChildren(); // a slow reload must not leave the account usable
    location.reload();
  }

  function follow() {
    // A phone stops the timers of a hidden tab, so the clock is compared too.
    if (timer !== undefined && Math.abs(Date.now() - hiddenAt) >= LOCK_MS) lock();
    clearTimeout(timer);
    hiddenAt = Date.now();
    timer = document.hidden ? setTimeout(lock, LOCK_MS) : undefined;
  }

  document.addEventListener("visibilitychange", follow);
  follow();
}
