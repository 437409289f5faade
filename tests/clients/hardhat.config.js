import { createRequire } from "node:module";
import ignition from "@nomicfoundation/hardhat-ignition-viem";
import helpers from "@nomicfoundation/hardhat-network-helpers";
import runner from "@nomicfoundation/hardhat-node-test-runner";
import viem from "@nomicfoundation/hardhat-viem";

// On a network that has no accounts of its own, a key signs.
const accounts = process.env.TRIED === "up" ? [process.env.KEY] : "remote";

export default {
  plugins: [helpers, viem, ignition, runner],
  // Without `path` Hardhat downloads it.
  solidity: { version: "0.8.39", path: createRequire(import.meta.url).resolve("solc/soljson.js") },
  networks: { tried: { type: "http", url: process.env.RPC ?? "http://127.0.0.1:8545", accounts } },
  // The default of five confirmations takes half a minute on an idle network.
  ignition: { requiredConfirmations: 1 },
  paths: { tests: "hardhat", artifacts: "artifacts" },
};
