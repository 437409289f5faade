// Compatibility checks with viem 2.
import { createPublicClient, createWalletClient, decodeEventLog, defineChain, http, parseAbiItem, webSocket, zeroHash } from "viem";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import { chain as kind, check, equal, failure, holds, key, Trial, url, websocket } from "./trial.mjs";

const id = await createPublicClient({ transport: http(url) }).getChainId();
const chain = defineChain({ id, name: "Trial", nativeCurrency: { name: "Ether", symbol: "ETH", decimals: 18 }, rpcUrls: { default: { http: [url] } } });
const account = privateKeyToAccount(key);
const asks = createPublicClient({ chain, transport: http(), pollingInterval: 200 });
const hears = createPublicClient({ chain, transport: webSocket(websocket) });
const sends = createWalletClient({ account, chain, transport: http() });
const other = privateKeyToAccount(generatePrivateKey()).address;
const abi = Trial.abi;
const Noted = parseAbiItem("event Noted(address indexed who, uint256 indexed number, string text)");
const mined = async (hash, more = {}) => asks.waitForTransactionReceipt({ hash: await hash, ...more });
const pay = (fields = {}) => sends.sendTransaction({ to: other, value: 1n, ...fields });
const note = (number, text) => sends.writeContract({ address, abi, functionName: "note", args: [number, text] });
const read = (functionName, args = [], more = {}) => asks.readContract({ address, abi, functionName, args, ...more });
// Return what `watch` reports after `act`.
const hear = (watch, act) =>
  new Promise((resolve, reject) => {
    const stop = watch((heard) => (stop?.(), clearInterval(again), resolve(heard)), reject);
    // Repeat: the first attempt may come before the subscription is active.
    const again = setInterval(() => act().catch(reject), 2_000);
    setTimeout(() => act().catch(reject), 400);
  });
let address, receipt;

await check("block", async () => holds((await asks.getBlock({ includeTransactions: true })).baseFeePerGas !== null));
await check("pending block", async () => holds((await asks.getBlock({ blockTag: "pending" })).number > (await asks.getBlockNumber({ cacheTime: 0 }))));
await check("balance and nonce", async () => {
  holds((await asks.getBalance({ address: account.address })) > 10n ** 18n);
  holds((await asks.getTransactionCount({ address: account.address, blockTag: "pending" })) >= 0);
});
await check("fees", async () => {
  holds((await asks.getGasPrice()) >= 0n);
  holds((await asks.estimateFeesPerGas()).maxFeePerGas >= 0n);
  holds((await asks.estimateMaxPriorityFeePerGas()) >= 0n);
  equal((await asks.getFeeHistory({ blockCount: 1, rewardPercentiles: [50] })).reward.length, 1);
  holds((await asks.getBlobBaseFee()) >= 0n);
});
await check("send", async () => equal((await mined(pay())).type, "eip1559"));
await check("send legacy", async () => equal((await mined(pay({ type: "legacy" }))).type, "legacy"));
await check("send with an access list", async () =>
  equal((await mined(pay({ type: "eip2930", accessList: [{ address: other, storageKeys: [zeroHash] }] }))).type, "eip2930"));
await check("send and wait in one request", async () => equal((await sends.sendTransactionSync({ to: other, value: 1n })).status, "success"));
await check("two confirmations", async () => {
  const hash = await pay();
  if (kind !== "up") await pay();
  equal((await mined(hash, { confirmations: 2 })).status, "success");
});
await check("deploy", async () => {
  address = (await mined(sends.deployContract({ abi, bytecode: Trial.bytecode }))).contractAddress;
  holds((await asks.getCode({ address })).length > 100);
});
await check("read", async () => equal(await read("number"), 7n));
await check("simulate, then write", async () => {
  const { request } = await asks.simulateContract({ account, address, abi, functionName: "note", args: [8n, "Gruyère"], value: 3n });
  receipt = await mined(sends.writeContract(request));
  equal(decodeEventLog({ abi, ...receipt.logs[0] }).args.text, "Gruyère");
});
await check("read in the past", async () => equal(await read("number", [], { blockNumber: receipt.blockNumber - 1n }), 7n));
await check("storage", async () => equal(BigInt(await asks.getStorageAt({ address, slot: "0x0" })), 8n));
await check("proof", async () => equal((await asks.getProof({ address, storageKeys: [zeroHash] })).storageProof[0].value, 8n));
await check("logs", async () => equal((await asks.getLogs({ address, event: Noted, args: { number: 8n }, fromBlock: 0n }))[0].args.text, "Gruyère"));
await check("filters", async () => {
  const [events, blocks, waiting] = [
    await asks.createContractEventFilter({ address, abi, fromBlock: 0n }),
    await asks.createBlockFilter(),
    await asks.createPendingTransactionFilter(),
  ];
  const { transactionHash } = await mined(note(8n, "Vacherin"));
  equal((await asks.getFilterLogs({ filter: events })).length, 2);
  holds((await asks.getFilterChanges({ filter: blocks })).length > 0, "no block");
  equal(await asks.getFilterChanges({ filter: waiting }), [transactionHash]);
  holds(await asks.uninstallFilter({ filter: events }));
});
await check("estimate", async () => holds((await asks.estimateContractGas({ account, address, abi, functionName: "note", args: [9n, "Brie"] })) > 30_000n));
await check("access list", async () => {
  const data = "0x" + "8381f58a"; // number()
  holds((await asks.createAccessList({ account, to: address, data })).accessList.length > 0);
});
await check("revert reason", async () => holds((await failure(() => read("failWithWords"))).message.includes("not today")));
await check("custom error", async () => {
  const { data } = (await failure(() => read("failWithError", [5n]))).walk((each) => each.data?.errorName);
  equal([data.errorName, data.args[1]], ["Unwilling", 5n]);
});
await check("panic", async () => holds((await failure(() => read("failWithPanic", [0n]))).message.includes("zero")));
await check("call with another state", async () => {
  const stateDiff = [{ slot: zeroHash, value: "0x" + "2a".padStart(64, "0") }];
  equal(await read("number", [], { stateOverride: [{ address, stateDiff }] }), 42n);
});
await check("call in a block to be", async () => {
  const { data } = await asks.call({ to: address, data: "0x61386b0d", blockOverrides: { time: 99_999_999_999n } }).catch(() => ({}));
  holds(data === undefined || data.includes("174876e7ff"));
});
await check("calls simulated one after another", async () => {
  const { results } = await asks.simulateCalls({
    account: account.address,
    calls: [{ to: address, abi, functionName: "note", args: [77n, "Raclette"] }, { to: address, abi, functionName: "number" }],
  });
  equal(results[1].result, 77n);
});
await check("blocks simulated", async () => {
  const number = (await asks.getBlockNumber({ cacheTime: 0 })) + 1n;
  const blocks = await asks.simulateBlocks({ blocks: [{ blockOverrides: { number }, calls: [{ account: account.address, to: other, value: 1n }] }] });
  equal([blocks.at(-1).number, blocks.at(-1).calls[0].status], [number, "success"]);
});
await check("many calls in one, without a contract for it", async () => {
  const call = { address, abi, functionName: "number" };
  equal((await asks.multicall({ contracts: [call, call], deployless: true })).length, 2);
});
await check("a key's own code (EIP-7702)", async () => {
  const authorization = await sends.signAuthorization({ contractAddress: address, executor: "self" });
  equal((await mined(pay({ authorizationList: [authorization], to: account.address, data: "0x8381f58a", value: 0n }))).type, "eip7702");
  holds((await asks.getCode({ address: account.address })).startsWith("0xef0100"));
});
for (const [how, client] of [["over HTTP", asks], ["over WebSocket", hears]]) {
  await check(`blocks ${how}`, async () => holds((await hear((tell, fail) => client.watchBlocks({ onBlock: tell, onError: fail }), pay)).number > 0n));
  await check(`events ${how}`, async () => {
    const heard = await hear(
      (tell, fail) => client.watchContractEvent({ address, abi, eventName: "Noted", args: { number: 12n }, onLogs: tell, onError: fail }),
      async () => { await note(11n, "Brie"); await note(12n, "Sbrinz"); },
    );
    equal(heard.map((log) => log.args.text), ["Sbrinz"]);
  });
  await check(`waiting transactions ${how}`, async () =>
    holds((await hear((tell, fail) => client.watchPendingTransactions({ onTransactions: tell, onError: fail }), pay)).length > 0));
}
await check("trace", async () => {
  const trace = await asks.request({ method: "debug_traceTransaction", params: [receipt.transactionHash, { tracer: "callTracer" }] });
  equal([trace.type, BigInt(trace.value)], ["CALL", 3n]);
});
if (kind !== "up")
  await check("accounts of the node send and sign", async () => {
    const [address] = await sends.getAddresses().then(() => asks.request({ method: "eth_accounts" }));
    const node = createWalletClient({ account: address, chain, transport: http() });
    equal((await mined(node.sendTransaction({ to: other, value: 1n }))).status, "success");
    const signature = await node.signMessage({ message: "Appenzeller" });
    holds(await asks.verifyMessage({ address, message: "Appenzeller", signature }));
    const typed = { domain: { name: "Raclette" }, types: { Cheese: [{ name: "name", type: "string" }] }, primaryType: "Cheese", message: { name: "Tilsiter" } };
    holds(await asks.verifyTypedData({ address, ...typed, signature: await node.signTypedData(typed) }));
  });
process.exit();
