// Ponder's quick start: index a token's past and new transfers, with a contract read for each.
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { createWalletClient, http, publicActions } from "viem";
import { privateKeyToAccount } from "viem/accounts";

// A timeout that is generous even on a busy machine.
const PATIENCE_MS = 240_000;
const { RPC, KEY, TOKEN, PORT } = process.env;
const { abi, code } = JSON.parse(readFileSync(TOKEN));
const account = privateKeyToAccount(KEY);
const client = createWalletClient({ account, transport: http(RPC), pollingInterval: 200 }).extend(publicActions);
const mined = async (sent) => client.waitForTransactionReceipt({ hash: await sent });
const { contractAddress: address } = await mined(client.deployContract({ abi, bytecode: code, args: ["Brie", "BRI"] }));
const mint = (value) => mined(client.writeContract({ abi, address, functionName: "mint", args: [account.address, value] }));

async function check(name, wanted) {
  let found;
  for (const end = Date.now() + PATIENCE_MS; found !== wanted && Date.now() < end && ponder.exitCode === null; await pause(500)) {
    const rows = await fetch(`http://127.0.0.1:${PORT}/transfers`).then((answer) => answer.json()).catch(() => []);
    found = rows.map(({ value, supply }) => `${value} of ${supply}`).join(", ");
  }
  console.log(found === wanted ? `ok ${name}` : `NO ${name}: found "${found}", wanted "${wanted}"`);
}

await mint(5n);
const env = { ...process.env, ADDRESS: address, CHAIN_ID: await client.getChainId(), PONDER_TELEMETRY_DISABLED: "true" };
const words = ["start", "--schema", "trial", "--hostname", "127.0.0.1", "--log-level", "error"];
const ponder = spawn("node_modules/.bin/ponder", words, { env, stdio: ["ignore", 2, 2] });
try {
  await check("past transfers", "5 of 5");
  await mint(2n);
  await check("new transfers", "5 of 5, 2 of 7");
} finally {
  ponder.kill();
}
