// Compatibility checks with cast, forge and chisel, and with Anvil as a fork of the chain.
import { execFile, spawn } from "node:child_process";
import { createServer } from "node:net";
import { promisify } from "node:util";
import { chain, check, equal, failure, holds, key, url } from "./trial.mjs";

const start = promisify(execFile);
const run = async (tool, words, more = {}) =>
  (await start(tool, words.map(String), { env: { ...process.env, ETH_RPC_URL: url, ...more } })).stdout.trim();
const cast = (...words) => run("cast", words);
const signed = ["--private-key", key];
const receiptOf = async (...words) => JSON.parse(await cast("send", "--json", ...signed, ...words));
const me = await cast("wallet", "address", key);
// No other script uses this address: they share the chain, and leave code and the coinbase at theirs.
const other = "0x00000000000000000000000000000000000ca570";
let trial, noted;

await check("cast client, gas-price, age", async () => {
  for (const word of ["client", "gas-price", "age"]) holds(await cast(word), word);
});
await check("cast block", async () => {
  for (const tag of ["finalized", "pending"]) holds((await cast("block", tag, "--full")).includes("gasLimit"), tag);
});
await check("cast balance, nonce", async () => {
  holds(BigInt(await cast("balance", me)) > 0n);
  holds(Number(await cast("nonce", me)) >= 0);
});
await check("cast send", async () => {
  const before = BigInt(await cast("balance", other));
  equal((await receiptOf(other, "--value", "1gwei")).status, "0x1");
  equal(BigInt(await cast("balance", other)) - before, 10n ** 9n);
});
await check("cast send --legacy", async () => equal((await receiptOf(other, "--value", 1, "--legacy")).type, "0x0"));
await check("cast mktx, publish, decode-transaction", async () => {
  const raw = await cast("mktx", ...signed, other, "--value", 1);
  holds((await cast("decode-transaction", raw)).includes(other));
  equal(JSON.parse(await cast("publish", raw)).status, "0x1");
});
await check("forge create", async () => {
  const said = JSON.parse(await run("forge", ["create", "contracts/Trial.sol:Trial", "--broadcast", "--json", ...signed]));
  trial = said.deployedTo;
  holds(Number(await cast("codesize", trial)) > 100);
});
await check("cast call", async () => equal(await cast("call", trial, "number()(uint256)"), "7"));
await check("cast call --trace", async () => holds((await cast("call", trial, "number()(uint256)", "--trace")).includes("number()")));
await check("cast call of a call that fails", async () => {
  const { stderr } = await failure(() => cast("call", trial, "failWithWords()"));
  holds(stderr.includes("not today"), stderr);
});
await check("cast estimate, access-list", async () => {
  holds(Number(await cast("estimate", trial, "note(uint256,string)", 8, "Brie", "--from", me)) > 30_000);
  holds((await cast("access-list", trial, "number()")).includes("access list"));
});
await check("cast send to a contract", async () => {
  noted = await receiptOf(trial, "note(uint256,string)", 8, "Gruyere");
  equal(noted.logs.length, 1);
});
await check("cast tx, receipt", async () => {
  equal(JSON.parse(await cast("receipt", noted.transactionHash, "--json")).blockHash, noted.blockHash);
  equal((await cast("tx", noted.transactionHash, "from")).toLowerCase(), me.toLowerCase());
  equal(await cast("receipt", noted.transactionHash, "blockNumber"), String(Number(noted.blockNumber)));
});
await check("cast run", async () => {
  const said = await cast("run", noted.transactionHash);
  holds(said.includes("Gruyere") && said.includes("successfully"), said);
});
await check("cast storage, proof, storage-root", async () => {
  equal(Number(await cast("storage", trial, 0)), 8);
  holds((await cast("proof", trial, 0)).includes("storageProof"));
  holds((await cast("storage-root", trial)).startsWith("0x"));
});
await check("cast logs", async () => {
  const found = await cast("logs", "--from-block", 0, "--address", trial, "Noted(address indexed,uint256 indexed,string)", me);
  holds(found.includes(noted.transactionHash), found);
});
await check("cast tx-pool", async () => {
  for (const word of ["status", "content", "inspect"]) holds(await cast("tx-pool", word), word);
  holds(await cast("tx-pool", "content-from", "--from", me));
});
await check("cast rpc", async () => equal(JSON.parse(await cast("rpc", "eth_chainId")), "0x" + Number(await cast("chain-id")).toString(16)));
await check("cast erc20", async () => {
  const { deployedTo } = JSON.parse(await run("forge", ["create", "contracts/Token.sol:Token", "--broadcast", "--json", ...signed, "--constructor-args", "Brie", "BRI"]));
  await cast("erc20", "mint", deployedTo, me, 5, ...signed);
  equal([await cast("erc20", "symbol", deployedTo), await cast("erc20", "balance", deployedTo, me)], ["BRI", "5"]);
});
await check("forge script --broadcast", async () => {
  const said = await run("forge", ["script", "forge/Trial.s.sol", "--broadcast", "--rpc-url", url, ...signed]);
  holds(said.includes("ONCHAIN EXECUTION COMPLETE"), said);
});
await check("forge test --fork-url", async () => {
  const said = await run("forge", ["test", "--fork-url", url], { TRIAL: trial });
  holds(said.includes("1 passed"), said);
});
await check("chisel", async () => holds((await run("chisel", ["--fork-url", url, "eval", "block.number"])).includes("Decimal")));
await check("anvil --fork-url", async () => {
  const port = await new Promise((resolve) => {
    const probe = createServer().listen(0, "127.0.0.1", () => {
      const { port } = probe.address();
      probe.close(() => resolve(port));
    });
  });
  const anvil = spawn("anvil", ["--port", port, "--fork-url", url], { stdio: ["ignore", "pipe", "inherit"] });
  try {
    await new Promise((resolve, reject) => {
      anvil.stdout.on("data", (said) => String(said).includes("Listening") && resolve());
      anvil.on("exit", () => reject(new Error("it ended")));
    });
    equal(await cast("call", trial, "number()(uint256)", "--rpc-url", `http://127.0.0.1:${port}`), "8");
  } finally {
    anvil.kill();
  }
});
if (chain !== "up")
  await check("cast send --unlocked", async () => {
    const [first] = JSON.parse(await cast("rpc", "eth_accounts"));
    equal(JSON.parse(await cast("send", "--json", "--unlocked", "--from", first, other, "--value", 1)).status, "0x1");
  });
