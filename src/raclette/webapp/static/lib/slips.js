// Links as QR slips, to print and cut apart.
import { h } from "./dom.js";
import { qrCode } from "./qr.js";
import { t } from "./texts.js";

/** @param {{url: string, title: string, name: string, advice: string, lang?: string}} content */
export const slipOf = ({ url, title, name, advice, lang }) =>
  h(
    ".slip",
    qrCode(url, t("QR code for {name}", { name })),
    h(".about", h("small.text", title), h("b.text", name), h("small", { lang }, advice)),
    h("code", url),
  );
