// Compatibility checks with Hardhat 3: tests, deployments with Ignition, and all of its network helpers.
import { execFile } from "node:child_process";
import { rmSync } from "node:fs";
import { promisify } from "node:util";
import { network } from "hardhat";
import { chain, check, equal, holds } from "./trial.mjs";

// Ignition's deployment records of an earlier chain with this id.
rmSync("ignition/deployments", { recursive: true, force: true });
const hardhat = async (...words) => (await promisify(execFile)("hardhat", words)).stdout;

await check("hardhat test", async () => holds((await hardhat("test", "nodejs", "--network", "tried")).includes("1 passing")));
const { ignition, networkHelpers: helpers, provider, viem } = await network.create("tried");
const asks = await viem.getPublicClient({ cacheTime: 0 });
await check("ignition", async () => {
  const { trial } = await ignition.deploy((await import("./ignition/modules/Trials.js")).default);
  equal(await trial.read.number(), 8n);
});
if (chain !== "up") {
  const { time } = helpers;
  const [alice, bob] = await viem.getWalletClients();
  const someone = "0x00000000000000000000000000000000000c4ee5";
  const head = () => asks.getBlock();
  const passes = async (seconds, work) => {
    const before = (await head()).timestamp;
    await work();
    holds(Math.abs(Number((await head()).timestamp - before) - seconds) <= 2);
  };
  await check("mine, mineUpTo", async () => {
    const { number } = await head();
    await helpers.mine(3, { interval: 60 });
    await helpers.mineUpTo(number + 10n);
    equal(await time.latestBlock(), Number(number) + 10);
  });
  await check("time", async () => {
    await passes(3_600, () => time.increase(3_600));
    await passes(7_200, async () => time.increaseTo((await time.latest()) + 7_200));
    await passes(500, async () => {
      await time.setNextBlockTimestamp((await time.latest()) + 500);
      await helpers.mine();
    });
  });
  await check("setBalance, setNonce, setCode, setStorageAt", async () => {
    await helpers.setBalance(someone, 10n ** 18n);
    await helpers.setCode(someone, "0x5f545f5260205ff3");
    await helpers.setStorageAt(someone, 0, 42);
    equal(await asks.getBalance({ address: someone }), 10n ** 18n);
    equal(Number(await helpers.getStorageAt(someone, 0)), 42);
    equal(Number((await asks.call({ to: someone })).data), 42);
    await helpers.setNonce(bob.account.address, 7);
    equal(await asks.getTransactionCount({ address: bob.account.address }), 7);
  });
  await check("impersonateAccount", async () => {
    const address = "0x00000000000000000000000000000000000b41e0";
    await helpers.setBalance(address, 10n ** 18n);
    await helpers.impersonateAccount(address);
    const hash = await (await viem.getWalletClient(address)).sendTransaction({ to: someone, gas: 100_000n });
    equal((await asks.waitForTransactionReceipt({ hash })).from, address);
    await helpers.stopImpersonatingAccount(address);
  });
  await check("takeSnapshot, loadFixture", async () => {
    const before = (await head()).hash;
    const snapshot = await helpers.takeSnapshot();
    await helpers.mine();
    await snapshot.restore();
    equal((await head()).hash, before);
    const fixture = async () => viem.deployContract("Trial");
    const first = await helpers.loadFixture(fixture);
    await first.write.note([9n, "Brie"]);
    equal(await (await helpers.loadFixture(fixture)).read.number(), 7n);
  });
  await check("setNextBlockBaseFeePerGas, setCoinbase", async () => {
    await helpers.setNextBlockBaseFeePerGas(12_345);
    await helpers.setCoinbase(someone);
    await helpers.mine();
    const block = await head();
    equal([block.baseFeePerGas, block.miner], [12_345n, someone]);
  });
  await check("setBlockGasLimit", async () => {
    await helpers.setBlockGasLimit(20_000_000);
    await helpers.mine();
    equal((await head()).gasLimit, 20_000_000n);
  });
  await check("setPrevRandao", async () => {
    await helpers.setPrevRandao(42);
    await helpers.mine();
    equal(Number((await head()).mixHash), 42);
  });
  await check("dropTransaction", async () => {
    await provider.request({ method: "evm_setAutomine", params: [false] });
    try {
      const hash = await alice.sendTransaction({ to: bob.account.address, gas: 21_000n });
      holds(await helpers.dropTransaction(hash));
    } finally {
      await provider.request({ method: "evm_setAutomine", params: [true] });
    }
  });
}
process.exit();
