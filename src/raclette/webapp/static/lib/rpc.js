// JSON-RPC to the server of the page; `webapp/methods.py` lists the methods.
import { read } from "./batches.js";
import { noteHealth } from "./horizon.js";
import { explain } from "./refusals.js";
import { postOnce } from "./server.js";
import { t } from "./texts.js";

/** The node's answer that it does not do what was asked. `reason` is its code for a refusal, if any. */
export class NodeError extends Error {
  constructor({ code, message, data }) {
    super(explain(String(message), data?.reason));
    this.code = code;
    this.reason = data?.reason;
  }
}

/** A request without an answer. The node may have carried it out. */
export class Unreachable extends Error {
  constructor() {
    super(t("No connection to the node. Check your network, then try again."));
  }
}

/** Call a method. Throws NodeError or Unreachable. */
export async function call(method, ...params) {
  let answer;
  try {
    // Only the outbox repeats a transaction, since its sender may cancel it meanwhile.
    if (method === "eth_sendRawTransaction") {
      const response = await postOnce(JSON.stringify({ jsonrpc: "2.0", id: 1, method, params }));
      answer = await response.json();
    } else {
      answer = await read({ method, params });
    }
  } catch {
    throw new Unreachable();
  }
  if (answer?.error) throw new NodeError(answer.error);
  if (answer?.result === undefined) throw new Unreachable();
  return answer.result;
}

/** Run a query of the ledger. Integers above 2^53 lose digits: use `eth_getBalance` for money. */
export const query = (name, ...values) => call("raclette_query", name, values);

/** Describe the chain. With a final `block` {number, hash} seen earlier, `hasBlock` is false after a restart. */
export const chainInfo = block => call("page_chain", ...(block ? [block.number, block.hash] : [])).then(noteHealth);
