"""A ledger whose actions depend on their process works on separate nodes, or is refused before a network exists."""

import asyncio
import os
import subprocess
import sys
from functools import partial

import pytest
from waiting import until

from raclette.chain.genesis import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.deploy.local_network import LocalNetwork, NetworkPlan
from raclette.ledgers.kit import ACTIONS, encode_action

CACHED = """

import functools

@functools.cache
def table():
    return [number * number for number in range(50)]

def remembering(method):
    return functools.wraps(method)(lambda *arguments: (table(), method(*arguments))[1])

Visitors.do_write = remembering(Visitors.do_write)
"""


def raclette(folder, *words):
    command, variables = [sys.executable, "-m", "raclette", *words], os.environ | {"RACLETTE_PASSPHRASE": "fondue"}
    variables.pop("PYTHONHASHSEED", None)
    return subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, check=False)


@pytest.mark.slow
@pytest.mark.parametrize("has_cache", [True, False])
def test_exam_refuses_a_cache_that_its_samples_use(has_cache, tmp_path):
    raclette(tmp_path, "new", "ledger", "visitors")
    with (tmp_path / "visitors.py").open("a") as source:
        source.write(CACHED * has_cache)
    done = raclette(tmp_path, "exam", "visitors")
    assert (done.returncode, "in a fresh process" in " ".join(done.stderr.split())) == (2 * has_cache, has_cache)


LEDGER = """
import decimal, functools, itertools, operator
from raclette.ledgers.kit import OwnLedger

SEEN, LIMITS, count = {{}}, {{"a": 1}}, 0
SEEN["at import"] = True
EXACT, NUMBERS = decimal.Context(prec=50), itertools.count()

@functools.lru_cache(maxsize=8)
def cached(text): return text
def plain(text): return text
wrapped = functools.cache(plain)
def by_default(text, memo={{}}): return memo.setdefault(text, 1)
def by_keyword(text, *, memo={{}}): memo[text] = 1
def shifted(number, by=-1):
    by += number
    return by
def counting():
    global count
    count += 1
class Box:
    def put(self, text): self.text = text
SHARED = Box()

class Tags(OwnLedger):
    name = "tags"
    box = Box()
    @functools.cached_property
    def table(self): return [1]
    def helper(self, text): SEEN[text] = 1
    def update(self, book, text): book[text] = 1
    def ask_slow(self, book): return cached("only for queries")
    def do_tag(self, book, who, text):
        {line}

make_ledger = Tags
"""
CACHING = ["cached(text)", "wrapped(text)", "by_default(text)", "counting()", "self.table", "self.helper(text)"]
CACHING += ["self.last = text", "SEEN.update({text: 1})", "Tags.last = text"]
CACHING += ["by_keyword(text)", "SEEN.pop(text)", "type(self).last = text", "setattr(self, 'last', text)"]
CACHING += ["next(NUMBERS)", "seen = SEEN; seen[text] = 1", "SHARED.put(text)", "self.box.put(text)"]
PURE = ["book[who] = list(set(text))", "words = []; words.append(plain(text))", "Box().put(LIMITS.get(text))"]
PURE += ["operator.add(1, 2)", "book.get(who, []).append(text)", "x = [y for y in text]; x[0] = 1"]
PURE += ["self.update(book, text)", "EXACT.add(1, 2)", "shifted(1)", "seen = dict(SEEN); seen.pop(text)"]
PURE += ["next(iter(text))", "rest = LIMITS; rest = dict(rest); rest[text] = 1", "n = count; n += 1"]


@pytest.mark.slow
@pytest.mark.parametrize("line", CACHING + PURE)
def test_new_network_refuses_exactly_the_actions_that_keep_values(line, tmp_path, monkeypatch, shell):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "tags.py").write_text(LEDGER.format(line=line))
    done = shell("new", "network", "net", "--hosts", "10.0.0.1", "--ledger", "tags")
    assert (done.code, "keeps values" in done.err) == ((2, True) if line in CACHING else (0, False))


@pytest.mark.slow
@pytest.mark.live
def test_nodes_agree_on_the_order_of_a_set(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("PYTHONHASHSEED", raising=False)
    (tmp_path / "tags.py").write_text(LEDGER.format(line=PURE[0]))
    network = LocalNetwork(NetworkPlan(tmp_path / "net", nodes=2, protocol="pbft", ledger="tags", accounts=1))
    for node in network.nodes:
        node.forks = False  # forks would share their seed
    data = encode_action(["tag", "abcdefghijklmnop"])
    raw = sign_transaction(sample_key(0), chain_id=network.genesis.chain_id, nonce=0, to=ACTIONS, data=data, max_fee=0)

    async def act():
        async with network:
            sent = await network.nodes[0].client.call("eth_sendRawTransaction", "0x" + raw.hex())
            receipt = partial(network.nodes[1].client.call, "eth_getTransactionReceipt", sent)
            await until(receipt, "the block")
            return await receipt()

    assert asyncio.run(act())["status"] == "0x1"
