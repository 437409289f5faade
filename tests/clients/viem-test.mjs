// Compatibility checks of every action of viem's test client, in its Anvil, Hardhat and Ganache modes.
import { createTestClient, defineChain, http, parseAbi, parseEther, publicActions, walletActions, zeroAddress } from "viem";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import { readFileSync } from "node:fs";
import { check, equal, holds, key, url } from "./trial.mjs";

const account = privateKeyToAccount(key);
const stranger = () => privateKeyToAccount(generatePrivateKey()).address;
// PUSH0 SLOAD PUSH0 MSTORE PUSH1 32 PUSH0 RETURN: returns the value of slot 0.
const bytecode = "0x5f545f5260205ff3";
const word = (number) => "0x" + number.toString(16).padStart(64, "0");

for (const mode of ["anvil", "hardhat", "ganache"]) {
  const bare = createTestClient({ mode, transport: http(url) }).extend(publicActions);
  const chain = defineChain({ id: await bare.getChainId(), name: "Trial", nativeCurrency: { name: "Ether", symbol: "ETH", decimals: 18 }, rpcUrls: { default: { http: [url] } } });
  const client = createTestClient({ account, chain, mode, transport: http(), cacheTime: 0, pollingInterval: 100 }).extend(publicActions).extend(walletActions);
  const head = () => client.getBlock();
  const pay = (fields = {}) => client.sendTransaction({ to: zeroAddress, value: 1n, ...fields });
  const tried = (name, work) => check(`${mode} ${name}`, work);

  await tried("setBalance", async () => {
    const address = stranger();
    await client.setBalance({ address, value: 5n });
    equal(await client.getBalance({ address }), 5n);
  });
  await tried("setCode", async () => {
    const address = stranger();
    await client.setCode({ address, bytecode });
    equal(await client.getCode({ address }), bytecode);
  });
  await tried("setStorageAt", async () => {
    const address = stranger();
    await client.setStorageAt({ address, index: 0, value: word(42) });
    equal(await client.getStorageAt({ address, slot: word(0) }), word(42));
  });
  await tried("setNonce", async () => {
    const address = stranger();
    await client.setNonce({ address, nonce: 9 });
    equal(await client.getTransactionCount({ address }), 9);
  });
  await tried("mine", async () => {
    const before = await head();
    await client.mine({ blocks: 3, interval: 60 });
    const after = await head();
    equal(after.number - before.number, 3n);
    holds(mode === "ganache" || after.timestamp - before.timestamp >= 120n, "no time between the blocks");
  });
  await tried("increaseTime", async () => {
    const before = await head();
    await client.increaseTime({ seconds: 1_000 });
    await client.mine({ blocks: 1 });
    holds((await head()).timestamp - before.timestamp >= 990n);
  });
  await tried("setNextBlockTimestamp", async () => {
    const timestamp = (await head()).timestamp + 500n;
    await client.setNextBlockTimestamp({ timestamp });
    await client.mine({ blocks: 1 });
    equal((await head()).timestamp, timestamp);
  });
  await tried("setTime", async () => {
    const timestamp = (await head()).timestamp + 500n;
    await client.setTime({ timestamp: Number(timestamp) });
    await client.mine({ blocks: 1 });
    holds((await head()).timestamp - timestamp <= 2n);
  });
  await tried("setBlockTimestampInterval", async () => {
    await client.setBlockTimestampInterval({ interval: 7 });
    await client.mine({ blocks: 1 });
    const before = await head();
    await client.mine({ blocks: 1 });
    equal((await head()).timestamp - before.timestamp, 7n);
    await client.removeBlockTimestampInterval();
  });
  await tried("setCoinbase", async () => {
    const address = stranger();
    await client.setCoinbase({ address });
    await client.mine({ blocks: 1 });
    equal((await head()).miner, address.toLowerCase());
  });
  await tried("setNextBlockBaseFeePerGas", async () => {
    await client.setNextBlockBaseFeePerGas({ baseFeePerGas: 12_345n });
    await client.mine({ blocks: 1 });
    equal((await head()).baseFeePerGas, 12_345n);
  });
  await tried("setBlockGasLimit", async () => {
    await client.setBlockGasLimit({ gasLimit: 20_000_000n });
    await client.mine({ blocks: 1 });
    equal((await head()).gasLimit, 20_000_000n);
    await client.setBlockGasLimit({ gasLimit: 30_000_000n });
  });
  await tried("snapshot and revert", async () => {
    const [id, before] = [await client.snapshot(), await head()];
    await client.mine({ blocks: 2 });
    await client.revert({ id });
    equal((await head()).hash, before.hash);
  });
  await tried("impersonateAccount", async () => {
    const address = stranger();
    await client.setBalance({ address, value: parseEther("1") });
    await client.impersonateAccount({ address });
    const hash = await pay({ account: address });
    equal((await client.waitForTransactionReceipt({ hash })).from, address.toLowerCase());
    await client.stopImpersonatingAccount({ address });
  });
  await tried("setAutoImpersonate", async () => {
    const address = stranger();
    await client.setBalance({ address, value: parseEther("1") });
    await client.setAutoImpersonate(true);
    await client.waitForTransactionReceipt({ hash: await pay({ account: address }) });
    await client.setAutoImpersonate(false);
  });
  await tried("sendUnsignedTransaction", async () => {
    const from = stranger();
    await client.setBalance({ address: from, value: parseEther("1") });
    await client.waitForTransactionReceipt({ hash: await client.sendUnsignedTransaction({ from, to: zeroAddress, value: 1n }) });
  });
  await tried("setAutomine and getAutomine", async () => {
    try {
      await client.setAutomine(false);
      equal(await client.getAutomine(), false);
    } finally {
      await client.setAutomine(true);
    }
    equal(await client.getAutomine(), true);
  });
  // Pending transactions, with automatic mining disabled by a method that every chain knows.
  const waiting = async (work) => {
    await client.request({ method: "evm_setAutomine", params: [false] });
    try {
      const hash = await pay({ gas: 21_000n });
      equal((await client.getTxpoolStatus()).pending, 1);
      await work(hash);
    } finally {
      await client.mine({ blocks: 1 }).catch(() => {});
      await client.request({ method: "evm_setAutomine", params: [true] });
    }
  };
  const isEmpty = async () => equal((await client.getTxpoolStatus()).pending, 0);
  await tried("txpool", () => waiting(async (hash) => {
    const sender = Object.values((await client.getTxpoolContent()).pending)[0];
    equal(Object.values(sender)[0].hash, hash);
    equal(Object.keys((await client.inspectTxpool()).pending).length, 1);
  }));
  await tried("dropTransaction", () => waiting(async (hash) => { await client.dropTransaction({ hash }); await isEmpty(); }));
  await tried("dropAllTransactions", () => waiting(async () => { await client.dropAllTransactions(); await isEmpty(); }));
  await tried("removePoolTransactions", () => waiting(async () => { await client.removePoolTransactions({ address: account.address }); await isEmpty(); }));
  await tried("setIntervalMining", async () => {
    await client.setIntervalMining({ interval: 1 });
    try {
      const { number } = await head();
      await new Promise((resolve) => setTimeout(resolve, 1_500));
      holds((await head()).number > number, "no block");
      equal(await client.getIntervalMining(), 1);
    } finally {
      await client.setIntervalMining({ interval: 0 });
      await client.request({ method: "evm_setAutomine", params: [true] });
    }
  });
  await tried("dumpState and loadState", async () => client.loadState({ state: await client.dumpState() }));
  await tried("getMetadata", async () => equal((await client.getMetadata()).latestBlockNumber, (await head()).number));
  await tried("setLoggingEnabled", () => client.setLoggingEnabled(true));
  await tried("setMinGasPrice", () => client.setMinGasPrice({ gasPrice: 0n }));
  await tried("addBalance", async () => {
    const address = stranger();
    await client.addBalance({ address, value: 5n });
    await client.addBalance({ address, value: 5n });
    equal(await client.getBalance({ address }), 10n);
  });
  const abi = parseAbi(["function balanceOf(address) view returns (uint256)", "function allowance(address, address) view returns (uint256)"]);
  await tried("dealErc20 and setErc20Allowance", async () => {
    const { abi: its, bytecode } = JSON.parse(readFileSync("out/Token.sol/Token.json"));
    const hash = await client.deployContract({ abi: its, bytecode: bytecode.object, args: ["Brie", "BRI"] });
    const { contractAddress: token } = await client.waitForTransactionReceipt({ hash });
    const [owner, spender] = [stranger(), stranger()];
    await client.dealErc20({ address: owner, amount: 42n, token });
    equal(await client.readContract({ abi, address: token, functionName: "balanceOf", args: [owner] }), 42n);
    await client.setErc20Allowance({ owner, spender, token, amount: 43n });
    equal(await client.readContract({ abi, address: token, functionName: "allowance", args: [owner, spender] }), 43n);
  });
  await tried("rollback", async () => {
    await client.mine({ blocks: 3 });
    const { number } = await head();
    await client.rollback({ depth: 2 });
    equal((await head()).number, number - 2n);
  });
  await tried("reorg", async () => {
    await client.mine({ blocks: 3 });
    const before = await head();
    await client.reorg({ depth: 2 });
    const after = await head();
    equal(after.number, before.number);
    holds(after.hash !== before.hash, "the same blocks");
  });
  await tried("setChainId", async () => {
    await client.setChainId({ chainId: 1234 });
    equal(await client.getChainId(), 1234);
    await client.setChainId({ chainId: chain.id });
  });
  await tried("reset", async () => {
    await client.reset();
    equal((await head()).number, 0n);
  });
}
process.exit();
