"""The `poll` ledger: elections in which each enrolled voter has one vote.

Transactions use Ethereum's format, with the action as data (`actions`). There are no fees: only enrolled voters and
organisers may send, and they can fill blocks for free. Balances (stakes, rewards) cannot be transferred. Each block
writes its height and time to the state, so that the mempool, which sees no block, can check the election's phase. A
leader can censor votes, hurry an election that closes at a height, and delay a timed one or skip its reveal phase.

An *organiser*, an account with a flag under `organiser_key`, creates elections. Their votes are public, *sealed*
(commit and reveal), or *secret* (encrypted, and trustees decrypt only the sum; SEC-n are rules of spec/belenios.md).
An election changes its phase at `opens`, `closes` and `reveals`: heights, or block timestamps if it is *timed*.

A transaction passes three stages: `read` checks its form, `admit` lets it into the mempool, and `execute` applies it.
The last two ask for its *obstacle*: the (reason code, message) of why it would fail in a given state. Its Ethereum
fields are in `transaction.detail`, and the recipient `detail.to` selects what it does:

- `POLL_ADDRESS`: an action in an election.
- `ROLL_ADDRESS`: a change of the *roll*, which is the registry of validators, not of voters.
- The address that `changes_permissions` recognises: a grant or revocation of permissions.

Besides the initial accounts in `alloc` ({address: {"balance", "name", "publicKey", "node"}}), genesis may have in
`config.ledger`:

    "organisers": [address, ...]     who may open elections (if it is not there: every account of alloc)
    "elections": [{"id": "board", "question": "Who?", "choices": ["Ann", "Bo"], "voters": [address, ...] or "alloc",
                   "opens": 1, "closes": 100, "reveals": 120, "organiser": address}, ...]

`opens` defaults to 0 and `closes` to never; `reveals` makes an election sealed; without `organiser` no voters can be
added. The following are off if absent, so that existing chains keep their behaviour. New chains set them (`FRESH`):

- "keepFailed": true. A failed action is included and uses its nonce. Otherwise a duplicate vote leaves its nonce unused
  and blocks the sender's later transactions.
- "idleSeconds": 1. While an election waits for a height or time, blocks come at least this often
  (`node.consensus.idle`). Otherwise an idle chain never reaches it.
- "everyScript": true. Texts may contain any character except terminal controls. Otherwise they must be printable
  in Unicode 16, which excludes joiners and newer letters.
- "rules": 3. The version of the election rules. Version 1 allows 1,000 elections in total. From 2, the limit counts
  unclosed elections per organiser, look-alike choices are refused, and a tally cannot overwrite an account. From 3, a
  transaction can open a timed election.
- "secretBallots": true. With `rules` 3, the chain has elections whose ballots stay secret (`secret`).
- "corrections": true. The organiser of such an election can extend it, cancel it, and remove unused voting links
  (the URLs that give voters their accounts).
- "deadlineBlocks": true. A timed election needs one block at the end of each phase (`deadlines`). Otherwise it needs
  one every `idleSeconds`.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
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
from raclette.ledgers.permissions import PERMISSIONS, enforces_permissions, first_permissions, read_permissions
from raclette.ledgers.poll.actions import POLL_ADDRESS, Action, Enrol, Open, decode_action, gas_for
from raclette.ledgers.poll.config import (
    PARAMETERS,
    read_elections,
    read_idle_seconds,
    read_organisers,
    read_rules,
    read_secret_ballots,
)
from raclette.ledgers.poll.deadlines import read_deadlines, start_deadlines
from raclette.ledgers.poll.election import check_choices, check_marks, check_printable
from raclette.ledgers.poll.execution import begin, find_obstacle, perform
from raclette.ledgers.poll.limits import NEVER
from raclette.ledgers.poll.organisers import check_organisers_named_once, set_first_organisers, update_organisers
from raclette.ledgers.poll.queries import QUERIES
from raclette.ledgers.poll.records import (
    COUNT_KEY,
    advance_time,
    has_rules_2,
    is_election_record,
    organiser_key,
    read_election,
    read_height,
    read_last_phase_change,
    read_names,
    read_time,
    write_height,
)
from raclette.ledgers.poll.secret.actions import Announce, Cast, Correction, Restart, SecretAction
from raclette.ledgers.poll.secret.execution import perform_secret
from raclette.ledgers.poll.secret.queries import SECRET_QUERIES
from raclette.ledgers.poll.secret.rules import is_invited, pending_check, secret_obstacle
from raclette.primitives.errors import ConfigError, InvalidBlock, Misuse, Refused, UnknownQuery
from raclette.primitives.keys import checksum_address

# Recommended parameters of a new genesis.
FRESH: Mapping[str, Any] = MappingProxyType(
    {
        "keepFailed": True,
        "idleSeconds": 1,
        "everyScript": True,
        "rules": 3,
        "secretBallots": True,
        "deadlineBlocks": True,
        "corrections": True,
    }
)
# Obstacles that any stranger can cause. Even with `keepFailed`, the mempool admits them only from organisers, since
# transactions are free.
_UNAUTHORISED = frozenset({"unknown-election", "not-enrolled", "no-organiser", "no-stake"})


def cautions(parameters: Mapping[str, Any]) -> Iterator[str]:
    """Yield a warning for each risk of these genesis parameters, for `ledgers.cautions_of`."""
    if read_rules(parameters) < 2:
        yield (
            "rules 1: one organiser can use up the 1,000 elections of the chain, and choices of an election may look "
            "the same; elections close at a height, so load shortens them; a new chain with 3 is safe"
        )
    elif read_rules(parameters) < 3:
        yield "rules 2: elections close at a height, so load shortens them; a new chain with 3 closes them at a time"


def _distinct_texts(action: Action | SecretAction) -> Iterator[Sequence[str]]:
    """Yield each list of the action's texts in which no two may look alike."""
    if isinstance(action, Open):
        yield [choice.decode() for choice in action.election.choices]
    if isinstance(action, Announce):
        yield from (question.answers for question in action.questions)
    if isinstance(action, Announce | Restart):
        yield [name for name, _ in action.trustees]


# Queries of the ledger's parameters, not of its state.
IDLE_SECONDS, RULES, CORRECTIONS = "idle_seconds", "rules", "corrections"


class Poll(Accounts):
    """The election ledger. Implements `chain.ledger.Ledger`; its fields hold only genesis parameters, never state.

    `Accounts` supplies `chain_id`, `decode` (which calls `read`), balances and nonces (`open_accounts`, `next_nonce`),
    the validator registry (`enter`, `obstacle_to_enter`) and `changes_permissions`.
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
        """Parse the parameters described above. Raises ConfigError, also for a non-zero base fee."""
        parameters = parameters or {}
        check_keys(parameters, PARAMETERS, "config.ledger")
        super().__init__(chain_id, base_fee, gas_limit)
        self._organisers = read_organisers(parameters)  # None: all accounts of `alloc`
        self._elections = read_elections(parameters)  # those of genesis, as (election, voters)
        self._keeps_failed = read_flag(parameters, "keepFailed")
        self._every_script = read_flag(parameters, "everyScript")
        self._rules = read_rules(parameters)
        self.idle_seconds = read_idle_seconds(parameters)  # 0 if genesis does not set it
        self._has_deadlines = read_flag(parameters, "deadlineBlocks")
        self._has_secret_ballots = read_secret_ballots(parameters)
        self._has_corrections = read_flag(parameters, CORRECTIONS)
        # Query name -> (handler, number of arguments).
        self.queries = {**QUERIES, **SECRET_QUERIES} if self._has_secret_ballots else QUERIES
        # Who may send or organise; None if genesis has no permissions. `elections` allows the one to `organise`.
        self.permission_rules = read_permissions(parameters, is_invited=self.is_invited, elections=True)
        check_organisers_named_once(self.permission_rules, parameters)

    def genesis(self, alloc: Mapping[str, Any]) -> dict[bytes, bytes]:
        """Build the state from `alloc` and the configured elections. Raises ConfigError, which names the field."""
        state = DictState({})
        accounts = self.open_accounts(alloc, state)  # writes balances and names, and returns the addresses
        if self._rules >= 2:
            state.set(COUNT_KEY, bytes(8))  # a count of 0; code that sees only the state tests for it (`has_rules_2`)
        if self._has_deadlines:
            start_deadlines(state)
        for organiser in accounts if self._organisers is None else self._organisers:
            state.set(organiser_key(organiser), b"\x01")
        for number, (election, voters) in enumerate(self._elections):
            if read_election(election.name, state) is not None:
                raise ConfigError(f"config.ledger.elections[{number}].id: {election.name.decode()!r} appears twice")
            # Store the election with its voters; None stands for all accounts.
            begin(election, tuple(accounts) if voters is None else voters, state)
        write_height(state, 0)
        state.entries |= genesis_roll(alloc) | first_permissions(self.permission_rules, alloc)
        # Copy the permission `organise`, if genesis restricts it, to the organisers' flags. `elections` is the state
        # that holds these flags; it differs from `state` only in a ledger that embeds this one.
        set_first_organisers(self.permission_rules, alloc, state, elections=state)
        return state.entries

    @staticmethod
    def gas_for(to: bytes | None, data: bytes, access_list: AccessList = ()) -> int:
        """Return the gas of such a transaction, by `actions.gas_for`. Gas is free, and only limits a block's size."""
        return gas_for(to, data, access_list)

    def read(self, detail: EthereumTransaction, sender: bytes) -> Action | SecretAction:
        """Decode a transaction's action. Raises Refused if it is malformed, or the chain's parameters forbid it."""
        if detail.to != POLL_ADDRESS:
            raise Refused(
                "no-money", f"the poll ledger has no payments; send ballots to {checksum_address(POLL_ADDRESS)}"
            )
        action = decode_action(detail.data, sender)
        if isinstance(action, SecretAction) and not self._has_secret_ballots:
            raise Refused("bad-action", "poll: secret ballots need secretBallots = true and rules = 3 in the genesis")
        if isinstance(action, Correction) and not self._has_corrections:
            raise Refused(
                "bad-action",
                "poll: this chain cannot remove voting links, or extend or cancel an election; that needs a genesis "
                "with corrections = true in config.ledger",
            )
        # A secret ballot (`Cast`) is signed for one nonce, so that it cannot be replayed in a later transaction.
        if isinstance(action, Cast) and action.nonce != detail.nonce:  # SEC-13
            raise Refused(
                "bad-action", f"poll: the ballot is for nonce {action.nonce}, but its transaction has {detail.nonce}"
            )
        # `Open` is the action that creates an election with public or sealed votes.
        if isinstance(action, Open) and action.election.is_timed and self._rules < 3:
            raise Refused(
                "bad-action",
                "poll: an election that closes at a time, not at a block, needs version 3 of the ledger's rules, but "
                f"config.ledger.rules in this chain's genesis is {self._rules}",
            )
        if isinstance(action, Open) and not self._every_script:
            check_printable(action.election)
        if isinstance(action, Open) and self._rules >= 2:
            check_choices(action.election.choices)  # refuses look-alike choices
        return action

    def _secret_action(self, transaction: Transaction) -> SecretAction | None:
        """Return the transaction's action if it belongs to a secret election; otherwise None."""
        detail: EthereumTransaction = transaction.detail
        if not self._has_secret_ballots or detail.to != POLL_ADDRESS:
            return None
        action = decode_action(detail.data, transaction.sender)
        return action if isinstance(action, SecretAction) else None

    def is_invited(self, transaction: Transaction, state: StateReader) -> bool:
        """Return whether a voter or trustee of a secret election acts in that role, and so needs no permission."""
        action = self._secret_action(transaction)
        return action is not None and is_invited(action, transaction.sender, state)

    def slow_check(self, transaction: Transaction, state: StateReader) -> Callable[[], object] | None:
        """Return a job that verifies a secret action's proofs; None if none is needed.

        The node may run it in any thread. It caches the verdict, so that later checks of the action are fast.
        """
        action = self._secret_action(transaction)
        return None if action is None else pending_check(action, transaction.sender, state)

    def mentions(self, transaction: Transaction, receipt: Receipt) -> Iterable[Mention]:
        """Yield the recipient and any newly enrolled voters for the address index; `MET` means "involved"."""
        detail: EthereumTransaction = transaction.detail
        if detail.to is not None:
            yield Mention(MET, detail.to)
        if detail.to == POLL_ADDRESS:
            action = decode_action(detail.data, transaction.sender)
            if isinstance(action, (Open, Enrol)):
                yield from (Mention(MET, voter) for voter in action.voters)

    def admit(self, transaction: Transaction, state: StateReader) -> Standing:
        """Check nonce and action for the next block. Raises Refused.

        The result tells the mempool the sender's next nonce. Its funds and cost are 0, since there are no fees. With
        `keepFailed`, a failing action of an authorised sender is admitted, and the result has its obstacle as `futile`.
        """
        detail: EthereumTransaction = transaction.detail
        next_nonce = self.next_nonce(transaction, state)  # raises Refused if the transaction's nonce is used
        if self._rules >= 2 and detail.to == POLL_ADDRESS:
            for texts in _distinct_texts(decode_action(detail.data, transaction.sender)):
                check_marks(texts)
        if self.permission_rules is not None:
            self.permission_rules.check(transaction, state)
        obstacle = self._obstacle(transaction, state, read_height(state) + 1)
        if obstacle is None:
            return Standing(next_nonce, funds=0, cost=0)
        reason, _ = obstacle
        is_organiser = state.get(organiser_key(transaction.sender)) is not None
        # The sender's pending transactions with lower nonces may still open the election or enrol the sender. So an
        # organiser can submit an election and its own vote together.
        has_predecessors = detail.nonce > next_nonce
        if is_organiser and has_predecessors and reason in ("unknown-election", "not-enrolled"):
            return Standing(next_nonce, funds=0, cost=0)
        if self._keeps_failed and (is_organiser or reason not in _UNAUTHORISED):
            return Standing(next_nonce, funds=0, cost=0, futile=obstacle)
        raise Refused(*obstacle)

    def check_after(self, transaction: Transaction, earlier: Sequence[Transaction], state: StateReader) -> None:
        """Raise Refused if the action would fail after `earlier`, the sender's pending transactions.

        With `keepFailed` nothing is checked, since a failing action then blocks no later nonce.
        """
        if self._keeps_failed:
            return
        height = read_height(state) + 1
        scratch_state = StateJournal(state)  # buffers writes; `state` is untouched
        for pending in earlier:
            self._run(pending, scratch_state, height)
        obstacle = self._obstacle(transaction, scratch_state, height)
        if obstacle is not None:
            raise Refused(*obstacle)

    def _obstacle(self, transaction: Transaction, state: StateReader, height: int) -> tuple[str, str] | None:
        """Return the transaction's obstacle at `height`, or None. Raises Refused if no block may include it."""
        detail: EthereumTransaction = transaction.detail
        if self.changes_permissions(detail):  # a grant or revocation, which the permission rules check
            return None
        if detail.to == ROLL_ADDRESS:
            return self.obstacle_to_enter(transaction.sender, state)
        action = decode_action(detail.data, transaction.sender)
        if isinstance(action, SecretAction):
            return secret_obstacle(action, transaction.sender, state)
        return find_obstacle(action, transaction.sender, state, height, self.chain_id)

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        """Execute a block's transactions in order, pay the reward, and store the height.

        With `strict`, an invalid transaction raises InvalidBlock and the caller reverts; otherwise it is left out.
        """
        result = self._execute(context, transactions, state, strict=strict)
        # `enforces_permissions` has now applied the block's grants and revocations. Copy them to the organisers' flags.
        update_organisers(self.permission_rules, result.included, state, elections=state)
        return result

    @enforces_permissions
    def _execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        """Do the part of `execute` around which the decorator checks senders and applies changes of permissions."""
        if self._rules >= 3:
            advance_time(state, context.timestamp)  # first, so that the actions see this block's time
        result = run_in_order(context, transactions, lambda one: self._run(one, state, context.number), strict=strict)
        self.reward(context, state)
        write_height(state, context.number)
        return result

    def _run(self, transaction: Transaction, state: StateWriter, height: int) -> bool | str:
        """Apply one transaction.

        Return True if it succeeded, False if it is included as failed, or a reason code if the block cannot include it.
        """
        detail: EthereumTransaction = transaction.detail
        nonce, balance = decode_account(state.get(transaction.sender))
        if detail.nonce != nonce:
            return "nonce-too-low" if detail.nonce < nonce else "nonce-too-high"
        try:
            obstacle = self._obstacle(transaction, state, height)
        except Refused as refused:
            return refused.reason
        if obstacle is not None and not self._keeps_failed:
            reason, _ = obstacle
            return reason
        state.set(transaction.sender, encode_account(nonce + 1, balance))
        if obstacle is not None:
            return False
        if detail.to == ROLL_ADDRESS:
            return self.enter(transaction, state)  # adds the sender's node to the validator registry, or removes it
        if self.changes_permissions(detail):
            return True  # the permission rules apply the change (`enforces_permissions`)
        action = decode_action(detail.data, transaction.sender)
        if isinstance(action, SecretAction):
            perform_secret(action, transaction.sender, state, height, self.chain_id)
        else:
            perform(action, transaction.sender, state, height)
        return True

    def reward(self, context: BlockContext, state: StateWriter) -> None:
        """Pay the block reward. Raises InvalidBlock if the beneficiary's address is the key of an election.

        Accounts and elections share one key space, and the key of an election or tally whose name has 19 bytes is as
        long as an address. A payment to that address would treat the record as an account.
        """
        record = state.get(context.beneficiary) if context.reward else None
        if record is not None and is_election_record(context.beneficiary, record):
            raise InvalidBlock("beneficiary", f"{checksum_address(context.beneficiary)} is an election, not an account")
        super().reward(context, state)

    def supply(self, entries: Iterable[tuple[bytes, bytes]]) -> int:
        """Return the sum of all balances, skipping elections and tallies whose keys are as long as an address."""
        return super().supply(entry for entry in entries if not is_election_record(*entry))

    def awaits_block(self, state: StateReader) -> bool:
        """Return whether an idle chain must keep making blocks, so that an election reaches its next phase.

        With `deadlineBlocks`, timed elections do not count here, since `next_deadline` schedules their blocks.
        """
        next_height = read_height(state) + 1
        if has_rules_2(state):
            # From `rules` 2, the state holds the last time and the last height at which any phase changes.
            awaits_time = not self._has_deadlines and read_time(state) < read_last_phase_change(state, is_timed=True)
            return awaits_time or next_height < read_last_phase_change(state, is_timed=False)
        # Under `rules` 1, search all elections for a phase change that is still to come.
        return any(
            next_height < boundary < NEVER
            for name in read_names(state)
            if (election := read_election(name, state)) is not None
            for boundary in (election.opens, election.closes, election.reveals)
        )

    def next_deadline(self, state: StateReader) -> int | None:
        """Return the time at which the next phase of a timed election ends; None without `deadlineBlocks`."""
        return min(read_deadlines(state), default=None)

    def query(self, path: str, arguments: Sequence[Any], state: StateReader) -> Any:
        """Answer a query; an unknown election gives None. Raises Misuse.

        - "elections": their names.
        - "election" (name): question, phase, heights and idle block interval.
        - "tally" (name): votes per choice, numbers of enrolled, cast and unrevealed, finality and winners.
        - "ballot" (name, address): the voter's standing; None if not enrolled.
        - "balance", "nonce", "public_key", "whois": as in the ledger `bank`, for genesis names.
        - "idle_seconds": seconds between blocks on an idle chain with a running election, or None.
        - "rules", "corrections": those parameters.

        For a timed election, "election" adds the chain's `time`, `closes_at` and `reveals_at`, in seconds since 1970.
        Its heights are estimates, for clients that know no times. `spec/belenios.md` has the queries of secret ballots.
        """
        if path == PERMISSIONS and self.permission_rules is not None:
            return self.permission_rules.query(arguments, state)
        if path == IDLE_SECONDS and not arguments:
            return self.idle_seconds or None
        if path == RULES and not arguments:
            return self._rules
        if path == CORRECTIONS and not arguments:
            return self._has_corrections
        if path not in self.queries:
            accepted = ", ".join((*self.queries, IDLE_SECONDS, RULES, CORRECTIONS))
            raise UnknownQuery(f"the poll ledger has no query {path!r}; accepted: {accepted}")
        handler, arity = self.queries[path]
        if len(arguments) != arity:
            raise Misuse(f"query {path!r} takes {arity} arguments, not {len(arguments)}")
        result = handler(arguments, state)
        if path == "election" and result is not None:
            result["idle_seconds"] = self.idle_seconds or None
        return result
