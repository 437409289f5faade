// Compiles each contract of this folder into a JSON file beside it. `make contracts` installs solc and runs this.
const fs = require("fs");
const path = require("path");
const solc = require("solc");

const settings = {
  // The oldest fork that supports all contracts, so that they run on every newer one too.
  evmVersion: "london",
  optimizer: { enabled: true, runs: 200 },
  viaIR: true,
  // Omit the metadata digest from the bytecode; the JSON file holds the source.
  metadata: { appendCBOR: false },
  outputSelection: { "*": { "*": ["abi", "evm.bytecode.object"] } },
};
for (const file of fs.readdirSync(__dirname).filter((name) => name.endsWith(".sol"))) {
  const source = fs.readFileSync(path.join(__dirname, file), "utf8");
  const input = { language: "Solidity", sources: { [file]: { content: source } }, settings };
  const output = JSON.parse(solc.compile(JSON.stringify(input)));
  for (const error of output.errors || []) console.error(error.formattedMessage);
  if ((output.errors || []).some((error) => error.severity === "error")) process.exit(1);
  const name = path.basename(file, ".sol");
  const { abi, evm } = output.contracts[file][name];
  const compiled = { compiler: solc.version(), code: "0x" + evm.bytecode.object, abi, source };
  fs.writeFileSync(path.join(__dirname, name + ".json"), JSON.stringify(compiled, null, 1) + "\n");
  console.log(`${name}: ${evm.bytecode.object.length / 2} bytes`);
}
