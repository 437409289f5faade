"""The poll ledger: elections in which each enrolled voter has one vote.

Transactions are Ethereum's, so any wallet can sign them; what they ask stands in their data (`actions`). Nothing costs
money: who may send a transaction is decided by who is enrolled, and a ballot is refused, not charged for, if it cannot
count. Balances exist only because genesis and the protocol give them (stakes, rewards); they cannot be moved.

Genesis, beside `alloc` ({address: {"balance", "name", "publicKey", "node"}}), may have in `config.ledger`:

    "organisers": [address, ...]     who may open elections (if it is not there: every account of alloc)
    "elections": [{"id": "board", "question": "Who?", "choices": ["Ann", "Bo"], "voters": [address, ...] or "alloc",
                   "opens": 1, "closes": 100, "reveals": 120, "organiser": address}, ...]

`opens` is 0 if it is not there, `closes` never; `reveals` makes an election secret; without `organiser` nobody can
enrol more voters.

    "keepFailed": true               what cannot be done is in a block as failed, and uses its nonce
    "idleSeconds": 1                 as long as an election waits for a height, blocks come so often at least
    "everyScript": true              questions and choices may have every letter and emoji that there is

    "rules": 2                       limits on elections count those that have not closed, for each organiser; choices
                                     that look the same are refused; no tally takes the place of an account

Without the first no block contains what cannot be done, its nonce stays unused, and what its sender has sent after it
waits; without the second an election on an idle chain closes when others have sent enough; without the third a node
takes the letters that its version of Python knows, and two may disagree. New chains have all four (`FRESH`);
without the last a chain has 1,000 elections ever.

The state knows its own height, so that admission, which sees a state and no block, knows what time it is.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import Any

from raclette.chain.address_index import MET, Mention
from raclette.chain.dict_state import DictState
from raclette.chain.genesis import GAS_LIMIT_DEFAULT
from raclette.chain.ledger import BlockContext, Execution, Standing, StateReader, StateWriter, Transaction
from raclette.chain.ledger_loop import run_in_order
from raclette.chain.receipt import Receipt
from raclette.chain.state import StateJournal
from raclette.chain.transaction import AccessList, EthereumTransaction
from raclette.chain.validator_registry import ROLL_ADDRESS, genesis_roll
from raclette.ledgers.accounts import Accounts, check_keys, read_flag
from raclette.ledgers.bank.account import decode_account, encode_account
from raclette.ledgers.poll.actions import POLL_ADDRESS, Action, Enrol, Open, decode_action, gas_for
from raclette.ledgers.poll.config import (
    PARAMETERS,
    read_elections,
    read_idle_seconds,
    read_organisers,
    read_rules,
)
from raclette.ledgers.poll.election import check_choices, check_letters
from raclette.ledgers.poll.execution import begin, find_obstacle, perform
from raclette.ledgers.poll.limits import NEVER
from raclette.ledgers.poll.questions import QUERIES
from raclette.ledgers.poll.records import (
    COUNT_KEY,
    has_newer_rules,
    is_of_election,
    organiser_key,
    read_election,
    read_height,
    read_names,
    read_until,
    write_height,
)
from raclette.primitives.errors import ConfigError, InvalidBlock, Misuse, Refused
from raclette.primitives.keys import checksum_address

# What a new genesis says for this ledger, unless somebody chose otherwise.
FRESH: Mapping[str, Any] = MappingProxyType({"keepFailed": True, "idleSeconds": 1, "everyScript": True, "rules": 2})
# Refusals of people without a say in the matter. Their transactions wait for no block, though one could contain them.
_STRANGERS = frozenset({"unknown-election", "not-enrolled", "no-organiser", "no-stake"})


def cautions(parameters: Mapping[str, Any]) -> Iterator[str]:
    """Yield the risks of these values: see `ledgers.cautions_of`."""
    if read_rules(parameters) < 2:
        yield (
            "rules 1: one organiser can use up the 1,000 elections of the chain, and choices of an election may look "
            "the same; a new chain with 2 is safe"
        )


# A query of the ledger's parameters, not of its state.
IDLE_SECONDS = "idle_seconds"


class Poll(Accounts):
    """Elections: enrolled voters, one vote each, a tally for everybody; secret until closed by commit and reveal.

    Implements `raclette.chain.ledger.Ledger`.
    """

    name = "poll"

    def __init__(
        self,
        chain_id: int,
        *,
        base_fee: int = 0,
        gas_limit: int = GAS_LIMIT_DEFAULT,
        parameters: Mapping[str, Any] | None = None,
    ) -> None:
        """`parameters` as in the module's docstring. Raises ConfigError, also for a base fee: nobody could pay it."""
        parameters = parameters or {}
        check_keys(parameters, PARAMETERS, "config.ledger")
        super().__init__(chain_id, base_fee, gas_limit)
        self._organisers = read_organisers(parameters)
        self._elections = read_elections(parameters)
        self._keeps_failed = read_flag(parameters, "keepFailed")
        self._every_script = read_flag(parameters, "everyScript")
        self._rules = read_rules(parameters)
        self.idle_seconds = read_idle_seconds(parameters)

    def genesis(self, alloc: Mapping[str, Any]) -> dict[bytes, bytes]:
        """State from `alloc` and the elections of the parameters. Raises ConfigError with the path."""
        state = DictState({})
        accounts = self.open_accounts(alloc, state)
        if self._rules >= 2:
            state.set(COUNT_KEY, bytes(8))
        for organiser in accounts if self._organisers is None else self._organisers:
            state.set(organiser_key(organiser), b"\x01")
        for number, (election, voters) in enumerate(self._elections):
            if read_election(election.name, state) is not None:
                raise ConfigError(f"config.ledger.elections[{number}].id: {election.name.decode()!r} stands twice")
            begin(election, tuple(accounts) if voters is None else voters, state)
        write_height(state, 0)
        return state.entries | genesis_roll(alloc)

    @staticmethod
    def gas_for(to: bytes | None, data: bytes, access_list: AccessList = ()) -> int:
        """Gas that such a transaction uses: the answer to `eth_estimateGas`. Raises Refused."""
        return gas_for(to, data, access_list)

    def read(self, detail: EthereumTransaction, sender: bytes) -> Action:
        """What it asks for. Raises Refused."""
        if detail.to != POLL_ADDRESS:
            raise Refused("no-money", f"the poll ledger has ballots only, for {checksum_address(POLL_ADDRESS)}")
        action = decode_action(detail.data, sender)
        if isinstance(action, Open) and not self._every_script:
            check_letters(action.election)
        if isinstance(action, Open) and self._rules >= 2:
            check_choices(action.election.choices)
        return action

    def mentions(self, transaction: Transaction, receipt: Receipt) -> Iterable[Mention]:
        """See `Mentioning`: whom it asks for something, and who may vote by it."""
        detail: EthereumTransaction = transaction.detail
        if detail.to is not None:
            yield Mention(MET, detail.to)
        if detail.to == POLL_ADDRESS:
            action = decode_action(detail.data, transaction.sender)
            if isinstance(action, (Open, Enrol)):
                yield from (Mention(MET, voter) for voter in action.voters)

    def admit(self, transaction: Transaction, state: StateReader) -> Standing:
        """Nonce not yet used, and what it asks can be done in the next block; or would fail there, where failures are
        kept and the sender is no stranger. Raises Refused."""
        detail: EthereumTransaction = transaction.detail
        next_nonce = self.next_nonce(transaction, state)
        obstacle = self._obstacle(transaction, state, read_height(state) + 1)
        if obstacle is None:
            return Standing(next_nonce, 0, 0)
        is_organiser = state.get(organiser_key(transaction.sender)) is not None
        # An earlier transaction of the same account may take these away: organisers open elections and vote in them in
        # one go.
        if is_organiser and detail.nonce > next_nonce and obstacle[0] in ("unknown-election", "not-enrolled"):
            return Standing(next_nonce, 0, 0)
        if self._keeps_failed and (is_organiser or obstacle[0] not in _STRANGERS):
            return Standing(next_nonce, 0, 0, obstacle)
        raise Refused(*obstacle)

    def check_after(self, transaction: Transaction, earlier: Sequence[Transaction], state: StateReader) -> None:
        """Can it be done once these of the same sender are? Only where a failure would leave its nonce unused. Raises
        Refused."""
        if self._keeps_failed:
            return
        height, ahead = read_height(state) + 1, StateJournal(state)
        for one in earlier:
            self._run(one, ahead, height)
        obstacle = self._obstacle(transaction, ahead, height)
        if obstacle is not None:
            raise Refused(*obstacle)

    def _obstacle(self, transaction: Transaction, state: StateReader, height: int) -> tuple[str, str] | None:
        detail: EthereumTransaction = transaction.detail
        if detail.to == ROLL_ADDRESS:
            return self.obstacle_to_enter(transaction.sender, state)
        action = decode_action(detail.data, transaction.sender)
        return find_obstacle(action, transaction.sender, state, height, self.chain_id)

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        """Run in order, give the reward, note the height. An invalid transaction of a `strict` run raises InvalidBlock:
        the caller reverts."""
        result = run_in_order(context, transactions, lambda one: self._run(one, state, context.number), strict=strict)
        self.reward(context, state)
        write_height(state, context.number)
        return result

    def _run(self, transaction: Transaction, state: StateWriter, height: int) -> bool | str:
        detail: EthereumTransaction = transaction.detail
        nonce, balance = decode_account(state.get(transaction.sender))
        if detail.nonce != nonce:
            return "nonce-too-low" if detail.nonce < nonce else "nonce-too-high"
        try:
            obstacle = self._obstacle(transaction, state, height)
        except Refused as refused:
            return refused.reason
        if obstacle is not None and not self._keeps_failed:
            return obstacle[0]
        state.set(transaction.sender, encode_account(nonce + 1, balance))
        if obstacle is not None:
            return False
        if detail.to == ROLL_ADDRESS:
            return self.enter(transaction, state)
        perform(decode_action(detail.data, transaction.sender), transaction.sender, state, height)
        return True

    def reward(self, context: BlockContext, state: StateWriter) -> None:
        """Pay the block's author what the protocol gives. Raises InvalidBlock if an election stands at its address."""
        record = state.get(context.beneficiary) if context.reward else None
        if record is not None and is_of_election(context.beneficiary, record):
            raise InvalidBlock("beneficiary", f"{checksum_address(context.beneficiary)} is an election, and no account")
        super().reward(context, state)

    def supply(self, entries: Iterable[tuple[bytes, bytes]]) -> int:
        """The sum of all balances."""
        return super().supply(entry for entry in entries if not is_of_election(*entry))

    def awaits_block(self, state: StateReader) -> bool:
        """Does an election wait for a height that the next block does not have yet?"""
        following = read_height(state) + 1
        if has_newer_rules(state):
            return following < read_until(state)
        return any(
            following < time < NEVER
            for name in read_names(state)
            if (election := read_election(name, state)) is not None
            for time in (election.opens, election.closes, election.reveals)
        )

    def query(self, path: str, arguments: Sequence[Any], state: StateReader) -> Any:
        """Reads:

        "elections" -> their names; "election" (name) -> what it asks, its phase and heights, and how often blocks
        come on an idle chain until then; "tally" (name) -> the
        votes of each choice so far, how many are enrolled, have cast, have not revealed, whether it is final, and the
        winners; "ballot" (name, address) -> what the voter has done, None if not enrolled; "balance" and "nonce" (of an
        address); "public_key" (of an address) and "whois" (of an account's name) as the bank's, for the names of
        genesis; "idle_seconds" -> the seconds between blocks on an idle chain with an open election, None if none come.
        An election nobody has heard of gives None. Raises Misuse.
        """
        if path == IDLE_SECONDS and not arguments:
            return self.idle_seconds or None
        if path not in QUERIES:
            raise Misuse(f"the poll ledger has no query {path!r}; accepted: {', '.join((*QUERIES, IDLE_SECONDS))}")
        answer, wanted = QUERIES[path]
        if len(arguments) != wanted:
            raise Misuse(f"query {path!r} takes {wanted} arguments, not {len(arguments)}")
        found = answer(arguments, state)
        if path == "election" and found is not None:
            found["idle_seconds"] = self.idle_seconds or None
        return found
