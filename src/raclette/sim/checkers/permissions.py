"""Checker `permissions`: blocks, states, pools and answers of honest nodes agree with `permission_model`.

On a permissioned chain, only listed accounts may send or deploy. This checker follows the chain in an independent
model, which yields the *lists* after each block: the set of (permission, holder). `model.refusal(lists, transaction)`
is one of `REASONS` if they forbid the transaction, and otherwise "".

- A *change* is a transaction that grants or revokes permissions; `change_text` is None for all others. It governs what
  the following blocks may contain.
- An *answer* is a node's reason for refusing a client's transaction, or "" if it accepts.
- A *promise* is a client's transaction that a node has stored to publish it again (spec/repetition.md, rules REP-n).
- The *archive* is the checkers' own copy of all blocks, which is never pruned.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice, takewhile

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.ledger import Transaction
from raclette.node.host import NewHead, Noted, Notice
from raclette.node.node import Node
from raclette.node.pool.promised_transactions import PREFIX, TIME_BYTES
from raclette.primitives.randomness import Random
from raclette.primitives.units import MINUTE
from raclette.sim.checkers.answers import AnswerCheck, SubmissionChecker
from raclette.sim.checkers.contract import Subject
from raclette.sim.checkers.permission_model import NOT_PERMITTED, REASONS, Lists, PermissionModel, change_text
from raclette.sim.checkers.permission_trials import Trials, replay_refusal, wrong_lists
from raclette.sim.host import Host
from raclette.sim.usage.election import script_of
from raclette.sim.world import World
from raclette.store.contract import Table

_STREAM = 15  # number of this checker's own random stream
# Reasons for which the mempool refuses a transaction before it asks the ledger about permissions.
_POOL_REASONS = ("already-known", "oversized")


class PermissionRules(SubmissionChecker):
    """Executes each block in the model, and compares the honest nodes with the resulting lists.

    The simulator calls `booted` at each start of a node, `observe` for its notices, and `finish` at the end. The base
    class calls `expect` for each submission. It supplies `view_of`, a view of a host's chain, and `report`, which
    records a violation. `subject` describes the run, and its `config.usage` what the clients do.
    """

    name = "permissions"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._archive, self._usage = subject.archive, subject.config.usage
        self._model = PermissionModel(subject.genesis)
        self._random = Random(subject.config.seed, _STREAM)
        election = self._usage.election
        # In an on-chain election, voters and trustees need no permission `send` for the actions of their role.
        # These encoded election transactions are covered by no role, and test the limits of that exception.
        self._uninvited = script_of(election, subject.genesis.chain_id).uninvited if election else ()
        self._lists: dict[bytes, Lists] = {}  # by block hash
        self._tested_lists: set[Lists] = set()  # the lists on which `Trials` have run
        # Problems that `_check_block` has found. They wait for the next new head of any honest node, or for `finish`.
        self._unreported_problems: list[str] = []
        # By hash, the transactions that clients have submitted.
        self._submitted: dict[str, Transaction] = {}
        # By node, the head with which it last started, or which it adopted during that start.
        self._head_at_start: dict[int, bytes] = {}

    def _lists_after(self, node: Node, head: Header) -> Lists:
        """Return the lists after a block of the archive; check it and its ancestors once."""
        if head.hash not in self._lists:
            # `branch` yields the head, then its ancestors. `first` has the lists of genesis.
            unchecked = takewhile(lambda block: block.hash not in self._lists, self._archive.branch(head))
            for block in reversed(list(unchecked)):
                self._lists[block.hash] = self._check_block(node, block) if block.number else self._model.first
        return self._lists[head.hash]

    def _check_block(self, node: Node, block: Block) -> Lists:
        """Execute a block in the model, add differences to `_unreported_problems`, and return the lists after it."""
        before, transactions = self._lists[block.header.parent_hash], list(map(node.decode, block.transactions))
        # `succeeds` predicts, by hash, the outcome of those transactions whose success depends on permissions.
        lists, succeeds = self._model.execute(before, transactions)
        for transaction, receipt in zip(transactions, self._archive.receipts[block.hash], strict=True):
            where = f"transaction {transaction.hash.hex()[:12]} in block {block.number}"
            if reason := self._model.refusal(before, transaction):
                self._unreported_problems.append(f"{where} is {reason}")
            if succeeds.get(transaction.hash, receipt.succeeded) != receipt.succeeded:
                self._unreported_problems.append(f"{where} has succeeded={receipt.succeeded}")
        return lists

    def booted(self, world: World, host: Host) -> None:
        """Also check that for a minute after a change no peer is blamed for relaying a forbidden transaction."""
        super().booted(world, host)
        node = host.node
        if not (host.honest and isinstance(node, Node)):
            return
        self._head_at_start[host.index] = node.chain.head.hash
        handler = node.transactions
        boot_time = world.kernel.now
        # An honest peer may not have seen a change yet. The handler's own `_grace_until` must not end before this one.
        grace_until = 0
        # The node calls `head_moved` with the transactions that left (`returned`) and entered (`included`) its chain.
        # `_blame` counts `refused` transactions against the peer that sent them.
        real_head_moved, real_blame = handler.head_moved, handler._blame

        def checked_head_moved(returned: Sequence[Transaction], included: Sequence[Transaction]) -> None:
            nonlocal grace_until
            if world.kernel.now == boot_time:
                self._head_at_start[host.index] = node.chain.head.hash
            if any(change_text(tx) is not None for tx in (*returned, *included)):
                grace_until = node.out.now + MINUTE  # on the node's own clock
            real_head_moved(returned, included)
            if handler._grace_until < grace_until:
                self.report(world, host.index, "after a change, peers are excused for less than a minute")

        def checked_blame(peer: bytes, useful: int, refused: Sequence[Transaction]) -> None:
            if refused and node.out.now < grace_until:
                lists = self._lists_after(node, self.view_of(host).head)
                if any(self._model.refusal(lists, tx) == NOT_PERMITTED for tx in refused):
                    self.report(world, host.index, "a peer is blamed for a transaction just after a change")
            real_blame(peer, useful, refused)

        handler.head_moved, handler._blame = checked_head_moved, checked_blame  # type: ignore[method-assign]

    def expect(self, host: Host, node: Node, transaction: Transaction) -> AnswerCheck:
        """Return the check of the node's answer. This is called before the node sees the transaction."""
        self._submitted[transaction.hash.hex()] = transaction
        expected = self._model.refusal(self._lists_after(node, self.view_of(host).head), transaction)
        if expected:
            # A ledger reports a replay, such as a used nonce, in preference to a missing permission.
            expected = replay_refusal(node.ledger, node.chain.state(node.chain.head.hash), transaction) or expected

        def check_answer(answer: str) -> str:
            # A permitted transaction may still be refused, for a reason that is unrelated to permissions.
            is_right = answer == expected or answer in _POOL_REASONS or (not expected and answer not in REASONS)
            return "" if is_right else f"the answer is {answer or 'accepted'}; expected {expected or 'no such refusal'}"

        return check_answer

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        node = host.node
        if not (host.honest and isinstance(node, Node)):
            return
        if isinstance(notice, NewHead):
            self._report_first(world, host, self._check_new_head(host, node, notice))
        elif isinstance(notice, Noted) and notice.what == "transaction-dropped" and notice.detail["reason"] in REASONS:
            self._lists_after(node, self.view_of(host).head)  # brings `_lists` up to date
            dropped = self._submitted.get(notice.detail["hash"])
            # The lists of any block so far, on any branch, may justify the drop.
            if dropped is not None and not any(self._model.refusal(lists, dropped) for lists in self._lists.values()):
                self.report(world, host.index, f"{notice.detail['hash'][:12]} is dropped but was never forbidden")

    def _check_new_head(self, host: Host, node: Node, notice: NewHead) -> Iterator[str]:
        """Yield the problems of the node's blocks, pool, state and promises after its head has moved."""
        head = self.view_of(host).head
        lists = self._lists_after(node, head)
        while self._unreported_problems:
            yield self._unreported_problems.pop(0)
        for transaction, _ in node.mempool.waiting():
            if reason := self._model.refusal(lists, transaction):
                yield f"the pool keeps {transaction.hash.hex()[:12]}, which is {reason}"
        blocks = filter(None, (self._archive.blocks.get(header.hash) for header in (*notice.removed, *notice.added)))
        if any(change_text(node.decode(raw)) is not None for block in blocks for raw in block.transactions):
            yield from wrong_lists(node.chain.state(head.hash), lists)  # compares the state's keys with the lists
            # REP-5: a revocation ends a promise, except in a reorganisation (the grant may return) or while the node
            # starts. The check is skipped if the head has moved again since this notice.
            extends_to_head = not notice.removed and notice.added[-1].hash == head.hash
            if extends_to_head and head.hash != self._head_at_start[host.index]:
                yield from self._forbidden_promises(node, lists)
        # Honest pools keep most forbidden transactions out of blocks, so `Trials` offers some to the ledger directly.
        if lists not in self._tested_lists:
            self._tested_lists.add(lists)
            trials = Trials(
                node.config.genesis, node.ledger, node.chain.state(head.hash), node.view.next_context(), lists
            )
            yield from trials.queries()
            yield from trials.forms(self._random)  # mostly malformed changes
            yield from trials.admission(list(map(node.decode, self._uninvited)))
            # Two random blocks with forbidden transactions. `restricted` names the permissions that genesis limits.
            yield from chain.from_iterable(trials.block(self._random, self._usage.restricted) for _ in range(2))

    def _forbidden_promises(self, node: Node, lists: Lists) -> Iterator[str]:
        """Yield a problem for each forbidden promise, stored with key PREFIX + hash and value time + transaction."""
        for key, value in node.store.scan(Table.OUTBOX):
            if key.startswith(PREFIX) and (reason := self._model.refusal(lists, node.decode(value[TIME_BYTES:]))):
                yield f"{key[len(PREFIX) :].hex()[:12]} is {reason}, but would be published again after a grant"

    def _report_first(self, world: World, host: Host, problems: Iterable[str]) -> None:
        """Report only the first problem. A generator stops there, and so skips its remaining checks."""
        for problem in islice(problems, 1):
            self.report(world, host.index, problem)

    def finish(self, world: World) -> None:
        for host in world.hosts:
            if host.honest and host.alive and isinstance(host.node, Node):
                head = self.view_of(host).head
                lists = self._lists_after(host.node, head)
                self._report_first(
                    world, host, (*self._unreported_problems, *wrong_lists(host.node.chain.state(head.hash), lists))
                )
