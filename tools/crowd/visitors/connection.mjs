// A visitor's HTTP/2 connection to Caddy, with the browser's cache of files.
import { connect } from "node:http2";
import { createSecureContext } from "node:tls";
import { gunzipSync } from "node:zlib";
import { acknowledged, count, figures } from "./figures.mjs";
import { plan } from "./plan.mjs";

const server = new URL(plan.origin);
const tls = { servername: server.hostname, secureContext: createSecureContext({ ca: plan.certificate }) };
// The text of each file that any visitor has fetched, by its URL.
export const texts = new Map();

export const messagesIn = body => [JSON.parse(body)].flat();
export const nameOf = ({ method, params }) => (method === "raclette_query" ? params[0] : method);

function textOf({ headers, chunks }) {
  const body = Buffer.concat(chunks);
  return String(headers["content-encoding"] === "gzip" ? gunzipSync(body) : body);
}

function noteRefusal(cause) {
  figures.refusals++;
  count(figures.refusals_by_cause, cause);
}

function noteAnswers(calls, answers) {
  for (const { id, error, result } of answers) {
    const method = calls.find(call => call.id === id)?.method;
    if (error) noteRefusal(`${method}: ${error.data?.reason ?? error.code}`);
    else if (method === "eth_sendRawTransaction") acknowledged.add(result);
  }
}

export class Connection {
  #session;
  #cached = new Set();

  /** Fetch a file into `texts`, unless this browser has it. Throws if the server refuses. */
  async download(url) {
    if (this.#cached.has(url)) return;
    const answer = await this.#request(new URL(url), {});
    if (answer.status !== 200) throw new TypeError("Failed to fetch");
    if (/max-age=[1-9]/.test(answer.headers["cache-control"])) this.#cached.add(url);
    if (!texts.has(url)) texts.set(url, textOf(answer));
  }

  /** Act as a page's `fetch`, and count its calls. */
  async fetch(url, options = {}) {
    const calls = options.body ? messagesIn(options.body) : [];
    for (const call of calls) count(figures.calls, nameOf(call));
    const answer = await this.#request(url, options);
    const text = textOf(answer);
    const ok = answer.status === 200;
    if (ok && calls.length) noteAnswers(calls, messagesIn(text));
    return {
      ok,
      status: answer.status,
      headers: { get: name => answer.headers[name.toLowerCase()] ?? null },
      text: async () => text,
      json: async () => JSON.parse(text),
    };
  }

  #connected() {
    if (!this.#session || this.#session.closed || this.#session.destroyed) {
      this.#session = connect(`https://127.0.0.1:${server.port}`, tls);
      this.#session.on("error", () => {}); // its streams report it
    }
    return this.#session;
  }

  #request(url, { method = "GET", headers, body, signal }) {
    figures[body ? "posts" : "gets"]++;
    const sent = {
      ":method": method,
      ":authority": server.host,
      ":path": url.pathname + url.search,
      "accept-encoding": "gzip",
      ...(body && { origin: server.origin, "content-length": Buffer.byteLength(body) }),
      ...headers,
    };
    const stream = this.#connected().request(sent, { signal });
    const answer = { chunks: [] };
    stream.on("response", received => Object.assign(answer, { headers: received, status: received[":status"] }));
    stream.on("data", chunk => {
      answer.chunks.push(chunk);
      figures.megabytes += chunk.length / 1e6;
    });
    stream.on("error", () => {}); // "close" follows
    stream.end(body);
    return new Promise((resolve, reject) => {
      stream.on("close", () => {
        if (stream.rstCode || !answer.status) {
          noteRefusal(`${method}: no answer`);
          return reject(new TypeError("Failed to fetch"));
        }
        if (answer.status >= 400) noteRefusal(`${method}: HTTP ${answer.status}`);
        resolve(answer);
      });
    });
  }
}
