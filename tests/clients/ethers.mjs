// Compatibility checks with ethers 6.
import * as ethers from "ethers";
import { chain, check, equal, failure, holds, key, Trial, url, websocket } from "./trial.mjs";

// Without `cacheTimeout`, ethers reuses a nonce for a quarter of a second, although a block has been mined by then.
const provider = new ethers.JsonRpcProvider(url, undefined, { cacheTimeout: -1, pollingInterval: 200 });
const live = new ethers.WebSocketProvider(websocket);
const wallet = new ethers.Wallet(key, provider);
const other = ethers.Wallet.createRandom(provider);
const send = async (fields) => (await wallet.sendTransaction({ to: other.address, value: 5n, ...fields })).wait();
const once = (emitter, event) => new Promise((resolve) => emitter.once(event, (...all) => resolve(all)));
let trial, noted;

await check("network", async () => holds((await provider.getNetwork()).chainId > 0n));
await check("block with transactions", async () => equal((await provider.getBlock("latest", true)).prefetchedTransactions.length >= 0, true));
await check("safe and finalized blocks", async () => {
  for (const tag of ["earliest", "safe", "finalized", "pending"]) holds(await provider.getBlock(tag), tag);
});
await check("balance", async () => holds((await provider.getBalance(wallet.address)) > 10n ** 18n));
await check("fees as of EIP-1559", async () => holds((await provider.getFeeData()).maxFeePerGas !== null, "maxFeePerGas is null"));
await check("send as the library likes: type 2", async () => equal((await send({})).type, 2));
await check("send legacy", async () => equal((await send({ type: 0 })).type, 0));
await check("send with an access list", async () =>
  equal((await send({ type: 1, accessList: [{ address: other.address, storageKeys: [ethers.ZeroHash] }] })).type, 1));
await check("two confirmations", async () => {
  const sent = await wallet.sendTransaction({ to: other.address, value: 1n });
  if (chain !== "up") await send({}); // where each transaction makes a block, the next one confirms it
  equal((await sent.wait(2)).status, 1);
});
await check("deploy", async () => {
  trial = await new ethers.ContractFactory(Trial.abi, Trial.bytecode, wallet).deploy();
  await trial.waitForDeployment();
  holds((await provider.getCode(await trial.getAddress())).length > 100);
});
await check("call", async () => equal(await trial.number(), 7n));
await check("transact, and read the event", async () => {
  noted = await (await trial.note(8, "Gruyère", { value: 3n })).wait();
  equal([...noted.logs[0].args], [wallet.address, 8n, "Gruyère"]);
});
await check("a structure", async () => equal((await trial.last()).text, "Gruyère"));
await check("call in the past", async () => equal(await trial.number({ blockTag: noted.blockNumber - 1 }), 7n));
await check("storage", async () => equal(BigInt(await provider.getStorage(await trial.getAddress(), 0)), 8n));
await check("events by filter", async () => {
  const found = await trial.queryFilter(trial.filters.Noted(wallet.address, 8n), 0);
  equal(found.map((event) => event.args.text), ["Gruyère"]);
});
await check("logs of a block by its hash", async () => equal((await provider.getLogs({ blockHash: noted.blockHash })).length, 1));
await check("estimate", async () => holds((await trial.note.estimateGas(9, "Brie")) > 30_000n));
await check("revert reason", async () => equal((await failure(() => trial.failWithWords())).reason, "not today"));
await check("custom error", async () => {
  const { revert } = await failure(() => trial.failWithError(5));
  equal([revert.name, revert.args[1]], ["Unwilling", 5n]);
});
await check("panic", async () => holds((await failure(() => trial.failWithPanic(0))).reason.includes("DIVIDE_BY_ZERO")));
await check("reason of a failed estimate", async () =>
  equal((await failure(() => wallet.estimateGas({ to: trial.target, data: trial.interface.encodeFunctionData("failWithWords") }))).reason, "not today"));
await check("a failed transaction has its receipt", async () => {
  const data = trial.interface.encodeFunctionData("failWithWords");
  equal((await failure(() => send({ to: trial.target, data, value: 0n, gasLimit: 100_000n }))).receipt.status, 0);
});
await check("error: nonce too low", async () => equal((await failure(() => send({ nonce: 0 }))).code, "NONCE_EXPIRED"));
await check("error: insufficient funds", async () =>
  equal((await failure(() => other.sendTransaction({ to: wallet.address, value: 10n ** 30n, gasLimit: 21_000n }))).code, "INSUFFICIENT_FUNDS"));
await check("events over HTTP", async () => {
  const heard = once(trial, "Noted");
  await new Promise((resolve) => setTimeout(resolve, 500));
  await trial.note(10, "Comté");
  equal((await heard)[2], "Comté");
});
await check("blocks over HTTP", async () => {
  const heard = once(provider, "block");
  await send({});
  holds((await heard)[0] > 0);
});
await check("events over WebSocket", async () => {
  const far = trial.connect(live);
  const heard = once(far, "Noted");
  await new Promise((resolve) => setTimeout(resolve, 200));
  await trial.note(11, "Sbrinz");
  equal((await heard)[2], "Sbrinz");
});
await check("blocks over WebSocket", async () => {
  const heard = once(live, "block");
  await new Promise((resolve) => setTimeout(resolve, 200));
  await send({});
  holds((await heard)[0] > 0);
});
await check("pending transactions over WebSocket", async () => {
  const heard = once(live, "pending");
  await new Promise((resolve) => setTimeout(resolve, 200));
  const sent = await wallet.sendTransaction({ to: other.address, value: 1n });
  equal((await heard)[0], sent.hash);
  await sent.wait();
});
await check("trace", async () => {
  const trace = await provider.send("debug_traceTransaction", [noted.hash, { tracer: "callTracer" }]);
  equal([trace.type, BigInt(trace.value)], ["CALL", 3n]);
});
if (chain !== "up") {
  await check("accounts of the node send and sign", async () => {
    const signer = await provider.getSigner(0);
    equal((await (await signer.sendTransaction({ to: other.address, value: 1n })).wait()).status, 1);
    equal(ethers.verifyMessage("Appenzeller", await signer.signMessage("Appenzeller")), signer.address);
    const [domain, types, value] = [{ name: "Raclette" }, { Cheese: [{ name: "name", type: "string" }] }, { name: "Tilsiter" }];
    equal(ethers.verifyTypedData(domain, types, value, await signer.signTypedData(domain, types, value)), signer.address);
  });
}
await live.destroy();
provider.destroy();
