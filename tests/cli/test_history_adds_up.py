"""Tests that an account's rows, in the explorer and in `wallet history`, explain its balance through a fork."""

import re
from decimal import Decimal
from html import unescape

import httpx
import pytest
from rpc_world import FakeBackend

from cli.shell import BALANCE, CHAIN_ID, Shell, serve
from raclette.chain.chain import Chain, ChainCallbacks, no_reward
from raclette.chain.genesis import Genesis, even_alloc, make_genesis_block
from raclette.chain.header import Header
from raclette.chain.indexing import REACHED_KEY, Index
from raclette.chain.presets import sample_key
from raclette.chain.rewards import Reward, Split
from raclette.chain.transaction import sign_transaction
from raclette.chain.trie.bulk import root_of_state
from raclette.engine.contract import Draft
from raclette.explorer.site import Explorer
from raclette.ledgers import capabilities_of
from raclette.ledgers.coins.script import lock_to
from raclette.ledgers.coins.transaction import Coin, Output, sign_spend
from raclette.ledgers.community.treasury.actions import RESERVE, encode_action
from raclette.ledgers.traits import PAYMENTS
from raclette.primitives.errors import Pruned
from raclette.primitives.randomness import Random
from raclette.primitives.units import ETHER
from raclette.store.contract import Batch, Table

pytestmark = pytest.mark.slow

KEYS = [sample_key(number) for number in range(3)]
# An account that only makes blocks, and a contract that pays the amount in its input's second word to the first.
MINER, PAYER = b"\x77" * 20, b"\x88" * 20
PAYS_OUT = "0x5f5f5f5f6020355f355af100"
ACCOUNTS = [*(key.address for key in KEYS), MINER]
SIGNS = {"in": 1, "out": -1, "self": 0, None: 0}
TREASURY = {
    "treasury": {"name": "Alpine Valley", "currency": "Taler", "symbol": "T", "decimals": 2},
    "permissions": {"admin": [f"0x{key.address.hex()}" for key in KEYS], "send": "alloc", "issue": []},
}
CHAINS = {
    "bank": ("bank", 7, {}),
    "coins": ("coins", 7, {}),
    "evm": ("evm", 7, {}),
    "evm that burns": ("evm", 7, {"burnBaseFee": True}),
    "community": ("community", 0, {}),
    "treasury": ("community", 0, TREASURY),
    "poll": ("poll", 0, {}),
    "data": ("data", 0, {}),
}


class Mine(FakeBackend):
    """A chain of seeded payments. Two of three blocks have a reward, and one of those shares it with an account."""

    def __init__(self, ledger: str, base_fee: int, parameters: dict, seed: int = 0) -> None:
        alloc = dict(even_alloc(len(KEYS), BALANCE))
        if ledger == "evm":
            alloc[f"0x{PAYER.hex()}"] = {"balance": str(BALANCE), "code": PAYS_OUT}
        self._has_treasury = parameters is TREASURY
        if self._has_treasury:
            alloc[f"0x{RESERVE.hex()}"] = {"balance": str(BALANCE)}
        genesis = Genesis("pbft", ledger, CHAIN_ID, alloc=alloc, base_fee=base_fee, ledger_parameters=parameters)
        super().__init__(genesis)
        block, state = make_genesis_block(genesis, self.ledger, root_of_state)
        self._random, self._base_fee, self._next = Random(seed), base_fee, []
        callbacks = ChainCallbacks(no_reward, lambda *_: iter(self._next), payments=lambda: self.reward)
        self.chain = Chain.open(self.store, block, state, self.ledger, chain_id=CHAIN_ID, callbacks=callbacks)
        self.index = Index(self.chain, self.ledger, self.store)

    def reward(self, header: Header) -> Reward:
        shared = Split(ETHER, ((ACCOUNTS[header.timestamp % 4], ETHER // 8),))
        return (0, 2 * ETHER, shared)[header.number % 3] if header.number and not self._has_treasury else 0

    def ask(self, path: str, account: bytes):
        return self.ledger.query(path, [account], self.chain.state(self.head.hash))

    def grow(self, blocks: int) -> None:
        """Add blocks with up to two payments, by different senders."""
        for _ in range(blocks):
            sign = self._spend if self.ledger.name == "coins" else self._transfer
            first = self._random.below(3)
            count = self._random.below(3) * (PAYMENTS in capabilities_of(self.ledger))
            self._next = [self.ledger.decode(sign((first + one) % 3)) for one in range(count)]
            block = self.chain.build(self.head, Draft(self.head.timestamp + 1 + self._random.below(4), self._anyone()))
            self.chain.check(block)
            self.chain.adopt(block.hash)

    def _anyone(self) -> bytes:
        return ACCOUNTS[self._random.below(len(ACCOUNTS))]

    def _transfer(self, sender: int) -> bytes:
        key, to, value = KEYS[sender], self._anyone(), self._random.below(100) * ETHER // 100
        fields = {"to": to, "value": value}
        if self.ledger.name == "evm" and self._random.below(2):
            # With too little gas, the call fails.
            fields = {"to": PAYER, "value": 5, "data": to.rjust(32, b"\0") + value.to_bytes(32)}
            fields["gas"] = (23_500, 100_000, 100_000)[self._random.below(3)]
        if self._has_treasury:
            issue = {"to": RESERVE, "data": encode_action("issue", value + ETHER)}
            fields = self._random.choice([issue, {"to": RESERVE, "value": value}, fields | {"to": KEYS[0].address}])
        tip = self._random.below(5) if self._base_fee else 0
        nonce = self.ask("nonce", key.address)
        return sign_transaction(
            key, chain_id=CHAIN_ID, nonce=nonce, max_fee=self._base_fee + 3, max_priority_fee=tip, **fields
        )

    def _spend(self, sender: int) -> bytes:
        owners = [KEYS[(sender + one) % 3] for one in range(1 + self._random.below(3))]
        found = [self.ask("largest", key.address)[0] for key in owners]
        coins = [
            Coin(bytes.fromhex(one["hash"][2:]), one["index"], Output(one["amount"], bytes.fromhex(one["lock"][2:])))
            for one in found
        ]
        share = sum(coin.output.amount for coin in coins) // (len(owners) + 1) - 10**7 - self._random.below(99)
        outputs = [Output(share, lock_to(to)) for to in (*(key.address for key in owners), self._anyone())]
        return sign_spend(CHAIN_ID, coins, outputs, [[key] for key in owners])


def rows_of(url: str, account: bytes) -> list[str]:
    """Return the table rows of all pages of an account's transactions."""
    rows, query = [], ""
    while query is not None:
        page = httpx.get(f"{url}/explorer/address/0x{account.hex()}{query}", trust_env=False).raise_for_status().text
        table = page.partition('<h2 id="transactions">')[2].partition("<h2")[0]
        rows += re.findall(r'(?s)<tr id=".*?</tr>', table)
        query = (re.findall(r'rel="next" href="(\?before=\w+)', table) or [None])[0]
    return rows


def wei_in(row: str) -> int:
    """Add up the signed amounts that a reader sees in a row."""
    amounts = re.findall(r"([+−])([\d,.]+) (wei|coin|T)", unescape(re.sub(r"<[^>]*>", "", row)))
    wei = (int(Decimal(figure.replace(",", "") + "e18" * (unit != "wei"))) for _, figure, unit in amounts)
    return sum(one if sign == "+" else -one for one, (sign, _, _) in zip(wei, amounts, strict=True))


def check_books(mine: Mine, url: str, shell: Shell, opening: dict[bytes, int]) -> set[str]:
    """Assert that both lists lead each account from its `opening` to its balance; return the kinds of entries."""
    kinds = set()
    for account, began in opening.items():
        change = mine.ask("balance", account) - began
        entries = shell("wallet", "history", f"0x{account.hex()}", "--json", RACLETTE_RPC=url).json
        assert sum(SIGNS[entry["direction"]] * int(entry["amount"]) for entry in entries) == change
        rows = rows_of(url, account)
        assert sum(map(wei_in, rows)) == change
        assert len({row.partition(">")[0] for row in rows}) == len(rows)
        kinds |= {entry["kind"] for entry in entries}
    return kinds


@pytest.mark.parametrize("chain", CHAINS)
def test_rows_of_each_account_add_up_to_its_balance_through_a_fork(chain: str, shell: Shell, monkeypatch) -> None:
    monkeypatch.setattr("raclette.cli.accounts.history._PAGE", 3)
    monkeypatch.setattr("raclette.explorer.history.ROWS_A_PAGE", 4)
    mine = Mine(*CHAINS[chain], seed=155)
    opening = {account: mine.ask("balance", account) for account in (*ACCOUNTS, PAYER, RESERVE)}
    for world in serve(backend=mine, site=Explorer()):
        mine.grow(6)
        fork_point = mine.head
        mine.grow(8)
        kinds = check_books(mine, world.url, shell, opening)
        mine.chain.adopt(fork_point.hash)
        mine.grow(10)
        kinds |= check_books(mine, world.url, shell, opening)
    paid = {"payment", "fee", "reward"}
    expected = {
        "bank": {*paid, "fee-income"},
        "coins": {*paid, "fee-income", "input"},
        "community": paid,
        "treasury": {"payment", "fee", "internal"},
        "poll": {"reward"},
        "data": {"reward"},
    }
    assert kinds == expected.get(chain, {*paid, "fee-income", "internal"})


def test_index_of_an_earlier_release_gets_the_rows_of_rewards(shell: Shell) -> None:
    mine = Mine(*CHAINS["bank"])
    mine.grow(12)
    mine.store.write(Batch((Table.META, REACHED_KEY, mine.head.number.to_bytes(5) + mine.head.hash)))
    mine.index = Index(mine.chain, mine.ledger, mine.store)
    for world in serve(backend=mine, site=Explorer()):
        assert "reward" in check_books(mine, world.url, shell, {MINER: 0})
    assert Index(mine.chain, mine.ledger, mine.store).reached == mine.head.number


def test_reward_that_the_node_cannot_compute_is_named(shell: Shell, monkeypatch) -> None:
    mine = Mine(*CHAINS["bank"])
    mine.grow(12)

    def pruned(header: Header) -> Reward:
        raise Pruned("an uncle", header.number)

    monkeypatch.setattr(mine, "reward", pruned)
    for world in serve(backend=mine, site=Explorer()):
        assert "reward of block" in shell("wallet", "history", f"0x{MINER.hex()}", RACLETTE_RPC=world.url).err
        assert any("unknown" in row for row in rows_of(world.url, MINER))


def test_last_page_of_an_account_names_the_pruned_blocks(monkeypatch) -> None:
    mine = Mine(*CHAINS["bank"])
    mine.grow(12)
    monkeypatch.setattr(Mine, "first", 7, raising=False)
    for world in serve(backend=mine, site=Explorer()):
        assert min(int(re.findall(r"/block/(\d+)", row)[0]) for row in rows_of(world.url, MINER)) >= 7
        for account in (MINER, PAYER):
            page = httpx.get(f"{world.url}/explorer/address/0x{account.hex()}", trust_env=False).text
            assert "This history begins with block 7" in page
            assert "No transactions." not in page
