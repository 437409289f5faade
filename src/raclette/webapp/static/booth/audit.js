// The check of an election in one block's state, like `check_board` in `wallet/secret_elections/board.py`.
import { rest } from "../lib/slices.js";
import { t } from "../lib/texts.js";
import { checkBallot, parametersOf, sizeOf } from "./belenios/ballots.js";
import { isShared } from "./belenios/ceremony.js";
import { ZERO, demand, sum, textOf, timesPublic } from "./belenios/group.js";
import { checkDecryption, plainPoints } from "./belenios/tally.js";
import { askAt, ceremonyAt, pagesAt } from "./chain.js";
import { checkSetup, expect, failure } from "./status.js";

/** Verify key, last ballots, sum, decryptions and result of a closed election. Return the sum that was computed here. */
export async function checkBoard({ status, ceremony, voters, tally }, progress = () => {}) {
  demand(["closed", "counted"].includes(status.phase), "the election is not closed");
  const keys = checkSetup(status, ceremony), election = parametersOf(status.election), voted = voters.filter(voter => voter.ballots);
  const counted = list => [list.length, new Set(list.map(one => one.account.toLowerCase())).size, Number(sum(list.map(one => one.weight)))];
  expect("number of voters", [status.voters, status.voters, status.weight], counted(voters));
  expect("turnout", [status.voted, status.voted, status.voted_weight], counted(voted));
  demand(new Set(voted.map(voter => voter.credential)).size === voted.length, "two ballots have one credential");
  demand(voted.length >= status.minimum, `there are ${voted.length} ballots, and the minimum is ${status.minimum}`);
  let ciphertexts = election.questions.flatMap(question => Array(sizeOf(question)).fill([ZERO, ZERO]));
  for (const [done, voter] of voted.entries()) {
    progress(done, voted.length);
    await rest();
    try {
      demand(voter.weight >= 1, `its weight is ${voter.weight}`);
      ciphertexts = checkBallot(election, voter).map((pair, i) => pair.map((point, side) => ciphertexts[i][side].add(timesPublic(voter.weight, point))));
    } catch (error) {
      throw new Error(`the ballot of ${voter.account} is invalid: ${error.message}`);
    }
  }
  expect("encrypted sum", tally.sum.flat().map(({ alpha, beta }) => [alpha, beta]), ciphertexts.map(pair => pair.map(textOf)));
  for (const found of tally.decryptions) checkDecryption(election, ciphertexts, keys[found.trustee - 1], found);
  if (status.result) {
    demand(new Set(tally.decryptions.map(one => one.trustee)).size >= status.threshold, "the result lacks decryptions");
    demand(status.result.flat().every(count => count >= 0 && count <= status.voted_weight), "a count is above the total weight");
    expect("form of the result", status.result.map(row => row.length), election.questions.map(sizeOf));
    expect("result", status.result.flat().map(count => textOf(timesPublic(count))), plainPoints(ciphertexts, tally.decryptions, isShared(ceremony)).map(textOf));
  }
  return ciphertexts;
}

/** Read the block of `status` and check it. Return {ceremony, ciphertexts}. `say` gets texts of progress. */
export async function audit(status, say) {
  say(t("Reading the ballots…"));
  const board = { status, ceremony: await ceremonyAt(status), voters: await pagesAt(status, "ballots"), tally: await askAt(status, "tally") };
  try {
    return { ceremony: board.ceremony, ciphertexts: await checkBoard(board, (done, count) => say(t("Checking ballot {number} of {count}…", { number: done + 1, count }))) };
  } catch (error) {
    throw failure(error);
  }
}
