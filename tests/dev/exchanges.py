"""Replay of recorded Ethereum JSON-RPC exchanges against a development chain: `make rpc-tests FOLDER=…`.

The folder is a copy of github.com/ethereum/execution-apis: recorded exchanges and the chain on which they took place.
That chain is first executed here, under the newest rules from its first block on. Its hashes therefore differ and are
translated both ways; some gas amounts differ, too.
"""

import json
import sys
from collections import Counter, defaultdict
from pathlib import Path

import httpx
from dev_world import World

from raclette.chain.genesis import Genesis
from raclette.dev.chain import DevChain
from raclette.dev.clock import DevClock
from raclette.primitives import rlp
from raclette.primitives.hashing import keccak256

RULES = {"fork": "osaka", "forkFields": True, "movingBaseFee": True, "burnBaseFee": True, "allowUnprotected": True}
VERDICTS = {
    "same": "equal",
    "roots": "equal, but for what follows from a state or from a block's author",
    "values": "of the same form",
    "words": "an error with the right code and other words",
    "wrong": "an error instead of a result, no error, or another code",
}
# Block fields that depend on earlier blocks or on the block's author.
ROOTS = {
    *("hash", "blockHash", "parentHash", "stateRoot", "receiptsRoot", "transactionsRoot", "parentBeaconBlockRoot"),
    *("sha3Uncles", "size", "difficulty", "extraData", "mixHash", "nonce"),
}
# Differences printed per exchange.
SHOWN = 5


def read_chain(folder):
    """Return a development chain with the recorded blocks and final accounts, and its hashes by the recorded ones."""
    theirs = json.loads((folder / "tests" / "genesis.json").read_text())
    alloc = {"0x" + address.removeprefix("0x"): entry for address, entry in theirs["alloc"].items()}
    data, position, blocks = (folder / "tests" / "chain.rlp").read_bytes(), 0, []
    while position < len(data):
        end = rlp.header_at(data, position, len(data))[2]
        blocks.append(rlp.decode(data[position:end]))
        position = end
    limit, chain_id = int.from_bytes(blocks[-1][0][9]), theirs["config"]["chainId"]
    genesis = Genesis("dev", "evm", chain_id, ledger_parameters=RULES, alloc=alloc, base_fee=10**9, gas_limit=limit)
    dev = DevChain(genesis, clock=DevClock(lambda: 0))
    hashes = {blocks[0][0][0].hex(): dev.head.hash.hex()}
    for header, transactions, *_ in blocks:
        raws = [each if isinstance(each, bytes) else rlp.encode(each) for each in transactions]
        dev.clock.fixed, dev.coinbase = int.from_bytes(header[11]), header[2]
        dev.choose_fee(int.from_bytes(header[15]) if len(header) > 15 else 0)
        dev.offered = [dev.ledger.decode(raw) for raw in raws]
        included = dev.mine().executed.transactions
        assert len(included) == len(raws), f"block {dev.head.number} has {len(included)} of {len(raws)} transactions"
        hashes[keccak256(rlp.encode(header)).hex()] = dev.head.hash.hex()
    dev.offered = None
    accounts = json.loads((folder / "tools" / "chain" / "headstate.json").read_text())["accounts"]
    for address, account in accounts.items():
        dev.edit(
            bytes.fromhex(address[2:]),
            balance=int(account["balance"]),
            nonce=account["nonce"],
            code=bytes.fromhex(account["code"][2:]) if "code" in account else None,
            storage={int(slot, 16): int(value, 16) for slot, value in account.get("storage", {}).items()},
        )
    return dev, hashes


def translate(text, words):
    """Replace hashes in `text` according to `words`."""
    for word in filter(text.__contains__, words):
        text = text.replace(word, words[word])
    return text


def differences(want, got, place=""):
    """Yield (path, description) for each difference."""
    if isinstance(want, dict) and isinstance(got, dict):
        for key in sorted(want.keys() | got.keys()):
            yield from differences(want.get(key), got.get(key), f"{place}.{key}")
    elif isinstance(want, list) and isinstance(got, list) and len(want) == len(got):
        for index, pair in enumerate(zip(want, got, strict=True)):
            yield from differences(*pair, f"{place}[{index}]")
    elif want != got:
        yield place, f"{str(got)[:100]} and not {str(want)[:100]}"


def judge(want, got, *, only_form):
    """Return (a key of `VERDICTS`, the differences)."""
    if "error" in want or "error" in got:
        code = [answer.get("error", {}).get("code") for answer in (want, got)]
        found = list(differences(want.get("error"), got.get("error")))
        return ("wrong" if code[0] != code[1] else "words" if found else "same"), found
    found = [] if only_form else list(differences(want["result"], got["result"]))
    rest = [each for each in found if each[0].rpartition(".")[2] not in ROOTS]
    return ("values" if rest else "roots" if found else "same"), rest


def replay(folder, only=""):
    """Replay the exchanges with `only` in their names and print differences; return verdict counts by method."""
    dev, hashes = read_chain(folder)
    back = {ours: theirs for theirs, ours in hashes.items()}
    world, counts = World(dev), defaultdict(Counter)
    world.backend.automine = False
    for path in sorted((folder / "tests").glob("*/*.io")):
        name = f"{path.parent.name}/{path.stem}"
        if only not in name:
            continue
        text, request, worst = path.read_text(), "", ("same", [])
        for line in text.splitlines():
            if line.startswith(">> "):
                request = translate(line[3:], hashes)
            elif line.startswith("<< "):
                headers = {"content-type": "application/json"}
                answer = httpx.post(world.url, content=request, headers=headers, timeout=60, verify=False).text
                verdict = judge(json.loads(line[3:]), json.loads(translate(answer, back)), only_form="speconly" in text)
                worst = max(worst, verdict, key=lambda each: list(VERDICTS).index(each[0]))
        counts[path.parent.name][worst[0]] += 1
        if worst[0] not in ("same", "roots"):
            print(f"{worst[0]}: {name}", *(f"  {place}: {what}" for place, what in worst[1][:SHOWN]), sep="\n")
    world.close()
    return counts


def main(folder, only=""):
    """Print the verdicts; return 1 if an answer was wrong."""
    counts = replay(Path(folder), only)
    total = sum(counts.values(), Counter())
    for method, verdicts in counts.items():
        print(f"{method:44}", ", ".join(f"{count} {verdict}" for verdict, count in verdicts.items()))
    print()
    for verdict, meaning in VERDICTS.items():
        print(f"{total[verdict]:5} {verdict:7} {meaning}")
    return int(total["wrong"] > 0)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
