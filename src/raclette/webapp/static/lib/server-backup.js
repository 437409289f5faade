// The age of the server's last complete backup, for administrators and organisers.
import { banner } from "./components.js";
import { call } from "./rpc.js";
import { language, t } from "./texts.js";

const MINUTE_S = 60;
const HOUR_S = 60 * MINUTE_S;
const DAY_S = 24 * HOUR_S;
const REREAD_MS = 60_000;

/** @type {{age_s: number | null, overdue: boolean, failed: boolean, rival?: boolean, lacks?: number | null,
 *   repository: boolean | null} | null} */
let backup = null;
let readAt = 0;

/** Ask the server, at most once a minute. */
export async function readServerBackup() {
  if (Math.abs(Date.now() - readAt) < REREAD_MS) return;
  backup = await call("page_backup");
  readAt = Date.now();
}

/** @param {number} seconds Negative if the server's clock was set back. */
function ago(seconds) {
  const relative = new Intl.RelativeTimeFormat(language.locale);
  if (Math.abs(seconds) < 2 * HOUR_S) return relative.format(-Math.trunc(seconds / MINUTE_S), "minute");
  if (Math.abs(seconds) < 2 * DAY_S) return relative.format(-Math.trunc(seconds / HOUR_S), "hour");
  return relative.format(-Math.trunc(seconds / DAY_S), "day");
}

/** Return the banner for the last answer; null if the server has never tried a backup. */
export function serverBackupBanner() {
  if (!backup) return null;
  const { age_s: age, overdue, failed, rival, lacks, repository } = backup;
  const isAtRisk = overdue || failed || rival || repository === false;
  const sentences = [
    age === null
      ? t("The server has no complete backup yet.")
      : t("Last backup of the server: {age}.", { age: ago(age) }),
    overdue && age !== null && t("A new backup is overdue."),
    failed && t("The last attempt has failed."),
    lacks && t("The backups have blocks that this server lacks."),
    rival && !lacks && t("Another server also backs up this chain."),
    repository === false && t("No backup leaves the server automatically."),
    isAtRisk && t("Tell the server's operator."),
  ];
  return banner(isAtRisk ? "warn" : "info", sentences.filter(Boolean).join(" "));
}
