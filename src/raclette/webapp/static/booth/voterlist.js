// The organiser's dialogue that reads a list of voters, shows it as a table, and enrols it.
import { field, form, sheet, toast } from "../lib/components.js";
import { h } from "../lib/dom.js";
import { demand } from "./belenios/group.js";
import { likelySheets } from "./lists/layout.js";
import { SheetPreview } from "./lists/preview.js";
import { FILE_BYTES_MAX, readSheets } from "./lists/sheets.js";
import { caution, labelled, plural } from "./parts.js";
import { addVoters, enrol, loadRemoved } from "./roster.js";

/** @typedef {import("./lists/sheets.js").Sheet} Sheet */

const ABOUT =
  "One row for each voter, with any columns, such as name, email and weight. Names and addresses stay in this browser, unencrypted, until you delete the list after the election.";
const ELSEWHERE = "Voters were removed in another browser or by command. Make sure that they are not ticked here.";

/**
 * Open the dialogue. `enrolled` are the voters so far; with `given` rows, it begins at their preview.
 * @param {unknown} key
 * @param {import("./lists/review.js").Status} status
 * @param {() => void} refresh
 * @param {Map<string, {weight: number}>} enrolled
 * @param {import("./lists/sheets.js").Row[]} [given]
 */
export function openVoterList(key, status, refresh, enrolled, given) {
  const opened = sheet(
    "Add voters",
    h("p.muted", ABOUT),
    form(
      "Preview",
      async values => show(await read(values)),
      field("CSV file or workbook", { name: "file", type: "file" }, "A workbook must be .xlsx."),
      labelled("Or paste cells", h("textarea", { name: "pasted", rows: 4, spellcheck: "false" })),
    ),
  );
  if (given) show([{ name: "", rows: given }]);

  /** @param {Sheet[]} sheets */
  function show(sheets) {
    /** @type {SheetPreview | undefined} */
    let preview;
    const place = h("div");
    const choice = sheetChoice(sheets);
    const choose = () => {
      const rows = sheets[choice.value]?.rows;
      preview = rows && new SheetPreview(status, [...enrolled.values()], rows);
      place.replaceChildren(preview?.element ?? caution("Several sheets could hold the voters. Choose one."));
    };
    choice.addEventListener("change", choose);
    choose();
    /** @type {import("../lib/components.js").Submit} */
    const add = async (_, say) => {
      if (!preview) throw new Error("Nothing was added. Choose a sheet.");
      const voters = preview.voters();
      await addVoters(status, voters, say);
      await enrol(key, status.id, say).finally(refresh);
      opened.close();
      toast(`${plural(voters.length, "voter")} added`);
    };
    const late = status.ballots ? " Voting has begun, so the public page shows these as late voters." : "";
    opened.dialog.classList.add("broad");
    // The table stays outside the form, so that Enter in one of its fields makes no links.
    opened.show(
      "Check the list",
      sheets.length > 1 && h(".controls", labelled("Sheet", choice)),
      place,
      (status.removed ?? 0) > loadRemoved(status).length && caution(ELSEWHERE),
      form("Make links", add, h("small", `A voter cannot be removed after voting.${late}`)),
    );
  }
}

/** @param {{file: File, pasted: string}} values */
async function read({ file, pasted }) {
  demand(!(file.name && pasted.trim()), "There are both a file and pasted cells. Use one of them.");
  const list = file.name ? file : new Blob([pasted]);
  const tooLarge = `The list is larger than ${FILE_BYTES_MAX / 1e6} MB. Keep only names, addresses and weights.`;
  demand(list.size <= FILE_BYTES_MAX, tooLarge);
  const sheets = await readSheets(new Uint8Array(await list.arrayBuffer()));
  demand(sheets.length, file.name ? "This file is empty." : "Choose a file, or paste cells.");
  return sheets;
}

/**
 * Return the control whose value is a sheet's place. It is preset only if one sheet is likely.
 * @param {Sheet[]} sheets
 */
function sheetChoice(sheets) {
  const likely = likelySheets(sheets);
  const options = sheets.map((one, value) => {
    const label = `${one.name} (${plural(one.rows.length, "row")}${one.isHidden ? ", hidden" : ""})`;
    return h("option", { value, selected: likely.length === 1 && one === likely[0] }, label);
  });
  return h("select", likely.length > 1 && h("option", { value: -1 }, "Choose…"), options);
}
