// Long work in slices, between which the page draws and takes input.
const SLICE_MS = 40;
let restedAt = 0;

/** Let the browser work if this slice is used up. Timers would be throttled in a hidden tab. */
export async function rest() {
  if (performance.now() - restedAt < SLICE_MS) return;
  const { port1, port2 } = new MessageChannel();
  await new Promise(done => {
    port1.onmessage = done;
    port2.postMessage(null);
  });
  port1.close();
  restedAt = performance.now();
}
