#!/usr/bin/env node
// Wrapper that runs npm's compiler as the `solc` program, which Foundry and Hardhat would otherwise download.
const { readFileSync } = require("node:fs");

if (process.argv.includes("--version")) {
  // Foundry asks often, and the compiler takes a second to load.
  console.log(`Version: ${require("solc/package.json").version}`);
} else {
  process.stdout.write(require("solc").compile(readFileSync(0, "utf8")));
}
