// The warning that Safari, and every browser on iOS, deletes the storage of a site that is not used.
import { banner } from "../lib/components.js";
import { t } from "../lib/texts.js";

const isApple = navigator.vendor.startsWith("Apple") || /iPhone|iPad/.test(navigator.userAgent);
const isHomeScreenApp = "standalone" in navigator && navigator.standalone === true;

/** Whether the browser may delete the keys without being asked. Plain HTTP has no `navigator.storage`. */
export let mayEvict = isApple && !isHomeScreenApp;
navigator.storage?.persisted?.().then(
  isPersistent => {
    mayEvict &&= !isPersistent;
  },
  () => {},
);

export const evictionBanner = () =>
  mayEvict &&
  banner(
    "warn",
    t("This browser may delete your key if you do not use this page for seven days. Keep a backup of your account."),
  );
