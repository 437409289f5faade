import { createConfig } from "ponder";
import { erc20Abi } from "viem";

export default createConfig({
  database: { kind: "pglite", directory: `${process.env.HOME}/database` },
  chains: { raclette: { id: Number(process.env.CHAIN_ID), rpc: process.env.RPC } },
  contracts: { Token: { chain: "raclette", abi: erc20Abi, address: process.env.ADDRESS } },
});
