// All that the walks know of the pages' words and fields.
import { plan } from "../../../tools/crowd/visitors/plan.mjs";
import { pick } from "./chance.mjs";

export const CAST = /^Cast my vote/;
export const CORRECT = /^Save name and address/;
export const TRANSFER = /^((Pay|Issue|Withdraw) [\d.]+\sT|Send( message)?)$/;
export const SIGN_IN = /In this browser$/;
export const COPY_CODE = /^Copy the voting code/;
const PERMISSION = /^(Suspend|Grant|Revoke|Admit|Reinstate)/;
/** These labels also open the preview, in which they confirm. */
export const OPENS_PREVIEW = new RegExp(`${PERMISSION.source}|^Withdraw \\d+ invitation`);
export const JOIN = /^Join$/;
/** The labels that lead from a voter's link to a ballot whose answer was changed after its check. */
export const CHANGED_VOTE = ["Continue", "Vote again", "Ada", "Check", "Change", "Bo", "Check", "Cast"];
export const REMOVE_CODE = /^Remove my code/;
export const KEEP = /^Keep the earlier one/;
/** The buttons that confirm an act, each with the act's name while it waits. */
export const CONFIRMATIONS = [
  [CAST, /Your ballot (is|did|in)/],
  [/^Close voting$/, /The closing of/],
  [/^(Make links|Enrol)$/, /The enrolment of/],
  [/^Replace this link/, /The replacement of/],
  [CORRECT, /The replacement of/],
  [/^Remove voter/, /The removal of/],
  [/^Extend$/, /The extension of/],
  [/^Cancel for good/, /The cancellation of/],
  [/^Check ballots and decrypt/, /Your decryption/],
  [JOIN, /Your joining/],
  [/^Register name/, /Your name (is|did)/],
  [/^Pay \d/, /Payment of|You: .*Sending…/],
  [/^Send( message)?$/, /Your message to|You: .*Sending…/],
  [/^Issue \d/, /The issue of money|Your action in the treasury/],
  [/^(Create|Withdraw) \d+ invitation/, /The change of invitations|Your action in the treasury/],
  [/^Withdraw \d/, /The withdrawal of money|Your action in the treasury/],
  [PERMISSION, /of a permission|Your action in the treasury/],
];
/** The acts that a page signs by itself once a button was pressed, also after a reload; by their recipient and input. */
export const SEQUELS = [
  [/^Join the ceremony/, /Your part of the election's key/, /706f6c6c 0x(f8..|f9....)15/i],
  [/^Check ballots and decrypt/, /The result of/, /706f6c6c 0x[c-e].18/i],
  [JOIN, /Your name (is|did)/, new RegExp(`^${plan.directory}`, "i")],
];

export const DONE = /^(Paid|Sent|Name registered|Recorded on the chain)$/;
export const DONE_NOTICE = /has gone through|went through|^Your (earlier )?vote is recorded|^[1-9]\d* voters? added/;
export const REFUSED =
  /node refused|not (recorded|executed|accept)|ballot has not been recorded|failed in its block|Nothing was sent|was discarded|It is cancelled|stopped sending/;
/** No refusal: other tabs also say it while the first one is still signing. */
export const UNSENT = /has not been sent/;
export const NEVER_LEFT = /^Cancelled. Nothing was sent/;
export const VOTED = /Your vote is (recorded|counted)/;
export const NO_MORE_VOTING = /new choice has not been recorded|No ballot of this link was recorded/;
export const UNCERTAIN = /may still arrive|can still go through/;
export const SCRIPT_ERROR = /is not (a function|defined|iterable)|Cannot (read|set) propert/;
export const OTHER_CHOICE = /not recorded|ballot has not been recorded|another tab or device counts/;
/** The elements that show the chain's state, unlike forms and notices. */
export const FACTS = [".pill", ".facts", ".entries", ".balance", ".row", ".bubble", "code", ".spinner"];
/** The buttons that decide about a held act, or lead to the screen that a reload shows. */
export const HOMEWARD = /^(Send now|Discard|Cancel|Close|Back|Join|Try again|Keep the earlier one)$|In this browser$/;
/** The controls that a walk leaves out, since it follows one account. */
export const OTHER_ACCOUNT = /^(I already have an account|Other accounts|Remove this account)/;
/** The controls that are rarely on the screen, or among many others. A walk prefers them most. */
export const RARE = /^(Cancel|Vote again|Save name and address)$/;
/** The controls that lead towards an act, besides the buttons of forms. A walk prefers them. */
export const ONWARD = new RegExp(
  [
    "^(I have saved it|Add voters|Extend the voting|Finish|Send now|Discard|Done)$",
    "^Link for person",
    "^(Change|Edit)$",
    SIGN_IN.source,
    plan.role === "administrator" ? "^(Treasury|Issue money|Withdraw money|Invite members)" : "^(Wallet|Pay|Message)$",
  ].join("|"),
);

let names = 0;
const newName = () => `person-${++names}`;
/** What a person types into fields, by their names. An issue of 600 is more than half of the reserve. */
export const ENTRIES = {
  to: () => pick(["sample-0", "sample-2", plan.addresses["sample-2"]]),
  who: () => "sample-2",
  amount: () => pick(["6", "2.5", plan.role === "administrator" ? "600" : "0.07"]),
  message: () => pick(["", "Rent", "Käse & <Brot>"]),
  text: () => pick(["Hello", "Until 5?"]),
  email: () => `${newName()}@example.org`,
  name: newName,
  people: newName,
  pasted: () => `name,email\n${newName()},${newName()}@example.org`,
};
