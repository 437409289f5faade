// Checks of the requests of a browser wallet such as MetaMask: sent directly, and from Chromium if it is installed.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { encodeDeployData, encodeFunctionData, erc20Abi, parseGwei } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { check, equal, failure, holds, key, url } from "./trial.mjs";

const account = privateKeyToAccount(key);
const me = account.address;
const METAMASK = "chrome-extension://nkbihfbeogaeaoehlefnkodbefgpgknn";
const post = (method, params, origin = METAMASK) =>
  fetch(url, { method: "POST", headers: { "content-type": "application/json", origin }, body: JSON.stringify({ jsonrpc: "2.0", id: 1, method, params }) });
const ask = async (method, ...params) => {
  const response = await post(method, params);
  const { error, result } = await response.json();
  if (error) throw new Error(`${method}: ${error.message}`);
  return result;
};
const receiptOf = async (hash) => {
  for (;;) {
    const receipt = await ask("eth_getTransactionReceipt", hash);
    if (receipt) return receipt;
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
};
const id = Number(await ask("eth_chainId"));

// The network is added, and the account shown.
const FIRST = [
  ["eth_chainId"], ["net_version"], ["web3_clientVersion"], ["eth_blockNumber"],
  ["eth_getBlockByNumber", "latest", false], ["eth_getBalance", me, "latest"], ["eth_getTransactionCount", me, "latest"],
  ["eth_gasPrice"], ["eth_feeHistory", "0x5", "latest", [10, 20, 30]], ["eth_getCode", me, "latest"],
  ["eth_getLogs", { fromBlock: "latest", toBlock: "latest", topics: [null, null, "0x" + me.slice(2).toLowerCase().padStart(64, "0")] }],
];
for (const [method, ...params] of FIRST) await check(`${method} of an extension`, () => ask(method, ...params));
await check("the id is the same in both forms", async () => equal(Number(await ask("net_version")), id));
await check("balances of many accounts, where no contract for that is", async () =>
  equal(await ask("eth_call", { to: "0xb1f8e55c7f64d203c1400b9d8555d050f94adf39", data: "0xf0002ea9" }, "latest"), "0x"));

// A payment, with the fees that it suggests; then a token is made, added, and sent.
const sign = async (fields) => {
  const { baseFeePerGas } = await ask("eth_getBlockByNumber", "latest", false);
  holds(baseFeePerGas !== undefined, "a chain without fees of EIP-1559");
  const gas = BigInt(await ask("eth_estimateGas", { from: me, ...fields, value: "0x" + (fields.value ?? 0n).toString(16) }));
  const nonce = Number(await ask("eth_getTransactionCount", me, "pending"));
  const tip = parseGwei("1");
  return account.signTransaction({ ...fields, chainId: id, nonce, gas: (gas * 3n) / 2n, maxPriorityFeePerGas: tip, maxFeePerGas: BigInt(baseFeePerGas) * 2n + tip });
};
const send = async (fields) => receiptOf(await ask("eth_sendRawTransaction", await sign(fields)));
const friend = "0x00000000000000000000000000000000000c4ee5";
await check("a payment", async () => equal((await send({ to: friend, value: 5n })).status, "0x1"));
await check("a token is added and sent", async () => {
  const { abi, bytecode } = JSON.parse(readFileSync("out/Token.sol/Token.json"));
  const { contractAddress: token } = await send({ data: encodeDeployData({ abi, bytecode: bytecode.object, args: ["Brie", "BRI"] }) });
  await send({ to: token, data: encodeFunctionData({ abi, functionName: "mint", args: [me, 5n] }) });
  const read = async (functionName, args = []) => ask("eth_call", { to: token, data: encodeFunctionData({ abi: erc20Abi, functionName, args }) }, "latest");
  equal([Number(await read("decimals")), Number(await read("balanceOf", [me]))], [18, 5]);
  // ERC-165 check for an NFT collection, which an ERC-20 token does not support.
  await failure(() => ask("eth_call", { to: token, data: "0x01ffc9a780ac58cd" + "0".repeat(56) }, "latest"));
  equal((await send({ to: token, data: encodeFunctionData({ abi: erc20Abi, functionName: "transfer", args: [friend, 2n] }) })).logs.length, 1);
});
await check("a web page is kept out", async () => equal((await post("eth_chainId", [], "https://example.com")).status, 403));

// The same initial requests from a real browser, whose extension reports the answers.
const chromium = ["chromium", "chromium-browser"].find((name) => spawnSync(name, ["--version"]).status === 0);
if (chromium)
  await check("an extension in Chromium", async () => {
    const home = mkdtempSync(join(tmpdir(), "clients-"));
    const extension = join(home, "extension");
    mkdirSync(extension);
    let browser, closed, server;
    try {
      const told = await new Promise((resolve, reject) => {
        server = createServer((request, response) => {
          let text = "";
          request.on("data", (part) => (text += part)).on("end", () => (response.end(), resolve(JSON.parse(text))));
        }).listen(0, "127.0.0.1", () => {
          const manifest = { manifest_version: 3, name: "Trial", version: "1", background: { service_worker: "work.js" }, host_permissions: ["http://127.0.0.1/*"] };
          writeFileSync(join(extension, "manifest.json"), JSON.stringify(manifest));
          const questions = FIRST.map(([method, ...params], index) => ({ jsonrpc: "2.0", id: index, method, params }));
          writeFileSync(join(extension, "work.js"), `
            const post = (url, value) => fetch(url, { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(value) });
            post("${url}", ${JSON.stringify(questions)}).then((response) => response.json(), String)
              .then((answers) => post("http://127.0.0.1:${server.address().port}", answers));`);
          const quiet = ["background-networking", "component-update", "sync", "gpu", "quic"].map((name) => `--disable-${name}`);
          const root = process.getuid?.() === 0 ? ["--no-sandbox"] : [];
          const words = ["--headless=new", "--no-first-run", ...quiet, ...root, `--user-data-dir=${join(home, "profile")}`, "--disable-features=DisableLoadExtensionCommandLineSwitch", `--load-extension=${extension}`, "about:blank"];
          browser = spawn(chromium, words, { stdio: ["ignore", "ignore", "pipe"] }).on("exit", () => reject(new Error("the browser ended")));
          // Helper processes write to the profile after the browser's exit. They share this pipe, so "close" waits for them.
          browser.stderr.resume();
          closed = once(browser, "close");
        });
      });
      equal(told.filter((answer) => answer.error).length, 0);
      equal(told.length, FIRST.length);
    } finally {
      server?.close();
      browser?.kill();
      await closed;
      rmSync(home, { recursive: true, force: true });
    }
  });
process.exit();
