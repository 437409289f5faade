"""Checker `storage`: nodes keep what the rules of pruning keep, and no more (`stored_rows`).

A node with `keep_blocks` above 0 keeps that many final blocks, and prunes older ones. It deletes them in small *steps*,
one per timer, and begins a *round* of steps every `round_blocks` blocks. This is checked in three ways:

1. An *audit* (`StoredRows`) at each restart and at the end compares a database's rows with those that it should have.
   These follow from the *archive*, the checkers' own unpruned copy of all blocks.
2. At the end, pruning must have reached the *target* that it had a round ago: the lowest height that must stay.
3. A copy of the longest database is pruned step by step, and is opened again after a power cut at one of those writes.

`Marks` are the heights that a database records: its `head`, its `final` block, the `first` block after genesis with a
body, and `header`, from which all headers are kept. The `_check_*` generators yield one message per problem.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace

from raclette.chain.address_index import HAS_HAD, ROW
from raclette.chain.indexing import Index
from raclette.engine.contract import optional_members
from raclette.engine.effects import SetTimer
from raclette.node.config import NodeConfig
from raclette.node.host import Fired, NodeStarted
from raclette.node.node import Node
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.checkers.stored_rows import Marks, StoredRows, copy_of, indexed_heights, read_marks
from raclette.sim.host import Host
from raclette.sim.upkeep import Installed, running_nodes
from raclette.sim.world import World
from raclette.store import contract
from raclette.store.contract import Batch, Table
from raclette.store.memory import MemoryStore

_STREAM = 761  # number of this checker's own random stream
_STEP_TIMER = "prune/step"
# The address index is swept lazily. It may still cover fewer than `keep_blocks // _UNSWEPT_DIVISOR` pruned blocks.
_UNSWEPT_DIVISOR = 8
# The key of an index row that says who has held a token. It ends like the key of a row of block 0, but pruning must
# not delete it.
_TOKEN_HOLDER_KEY = ROW[HAS_HAD] + bytes(40)


class Storage(Base):
    """Checker for runs in which a node prunes or joins from a snapshot. It reports the first problem of each node.

    `Base` provides `report`, which appends to `violations`, and `view_of(host)`. The latter is called here only for its
    side effect: it adds the host's blocks to the archive, where `read_marks` looks them up. A `Host` is the simulated
    machine, which outlives the crashes of its `Node`.
    """

    name = "storage"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._subject = subject
        self._archive = subject.archive
        # All three maps are by host index. This one has the heights of the snapshot, for nodes set up from one.
        self._installed = subject.upkeep.installed
        # Since the node's last start: height of its head -> its target when `look` first saw that height.
        self._targets: dict[int, dict[int, int]] = {}
        # Since its last start: hashes of final blocks for which it had a certificate (proof of finality).
        self._certified: dict[int, set[bytes]] = {}

    def booted(self, world: World, host: Host) -> None:
        """Forget the samples of a node that starts, and audit it if this is a restart."""
        self._targets[host.index], self._certified[host.index] = {}, set()
        if host.honest and host.crashes and isinstance(host.node, Node):  # `crashes` is 0 at the first start
            self._report_first(world, host, self._audit(host, host.node).problems())

    def look(self, world: World) -> None:
        """Sample each pruning node's current target and certified final block, for `_check_progress`."""
        for host, node in running_nodes(world):
            targets = self._targets.setdefault(host.index, {})
            head = node.chain.head.number
            if node.config.keep_blocks and head not in targets:
                self.view_of(host)
                targets[head] = read_marks(node.store, self._archive).target(node.config.keep_blocks)
                if node.chain.certificate(node.chain.finalized.hash):
                    self._certified.setdefault(host.index, set()).add(node.chain.finalized.hash)

    def finish(self, world: World) -> None:
        """Audit the nodes that prune or have a snapshot. If none has a problem, test pruning on a copy."""
        nodes = list(running_nodes(world))
        for host, node in nodes:
            if node.config.keep_blocks or host.index in self._installed:
                audit = self._audit(host, node)
                self._report_first(world, host, audit.problems())
                self._report_first(world, host, self._check_progress(host, node, audit.marks))
        keep_settings = [node.config.keep_blocks for _, node in nodes if node.config.keep_blocks]
        if keep_settings and not self.violations:
            # Copy the node that stores the most blocks, and prune it with the run's strictest setting that it allows.
            host, node = max(nodes, key=lambda pair: pair[1].chain.head.number - pair[1].chain.first)
            self.view_of(host)
            # A node refuses to keep fewer blocks than its `history`, the number of past states that can be queried.
            keep = max(min(keep_settings), node.config.history, node.config.limits.retention.keep_min)
            config = replace(node.config, active=False, keep_blocks=keep)  # the copy neither proposes nor votes
            self._report_first(world, host, _check_bad_settings(config))
            self._report_first(world, host, self._prune_copy(world, host, config))

    def _audit(self, host: Host, node: Node) -> StoredRows:
        self.view_of(host)
        return StoredRows(node, self._subject, self._installed.get(host.index, Installed()))

    def _report_first(self, world: World, host: Host, problems: Iterable[str]) -> None:
        """Report the first of `problems`. If the host already has a violation, the generator does not run at all."""
        is_first = all(violation.node != host.index for violation in self.violations)
        if is_first and (problem := next(iter(problems), "")):
            self.report(world, host.index, problem)

    def _check_progress(self, host: Host, node: Node, marks: Marks) -> Iterator[str]:
        """Check that pruning lags the head by at most a round, and has left the certificates of kept headers."""
        head_a_round_ago = marks.head - node.config.limits.retention.round_blocks
        target = max(
            (target for head, target in self._targets.get(host.index, {}).items() if head <= head_a_round_ago),
            default=1,  # no sample is that old, so nothing need be pruned yet
        )
        # A round that is still under way may yet reach the target.
        if marks.first < target and not node._pruning._is_running and not _may_need_old_blocks(node):
            yield f"the first block is {marks.first} at head {marks.head}; expected at least {target}"
        certified = [self._archive.blocks[key].header for key in sorted(self._certified.get(host.index, ()))]
        for header in certified:
            if header.number >= marks.header and node.store.get(Table.CERTIFICATES, header.hash) is None:
                yield f"the certificate of block {header.number} is gone, though its header is kept"

    def _prune_copy(self, world: World, host: Host, config: NodeConfig) -> Iterator[str]:
        """Prune a copy of the host's database to the end; check each step, the result, and the state after a crash."""
        store = copy_of(host.store)
        # Plant two rows for `_check_pruned`. Pruning must raise format version 1, so that software without pruning
        # refuses the database, and it must keep the token holder's row.
        store.write(Batch((Table.META, contract.FORMAT_KEY, (1).to_bytes(4)), (Table.INDEX, _TOKEN_HOLDER_KEY, b"")))
        node = Node(config, store)
        index = Index(node.chain, node.ledger, store, node.decode)
        while index.turn():  # index all blocks by address, so that pruning has index rows to delete
            pass
        # The copy is outside the simulation: its events are fed by hand, and only its pruning timer ever fires.
        effects = node.handle(NodeStarted(host.now))
        if node.chain.head.hash not in self._archive.blocks:  # the copy has adopted a side branch that is not archived
            return
        store.sync()
        start = before = read_marks(store, self._archive)
        index_rows = sum(1 for _ in store.scan(Table.INDEX))
        # This bounds the number of steps: each one finalises or deletes a block, or examines a row of the index.
        for _ in range((start.head + 2) * (index_rows + 2)):
            if not any(isinstance(effect, SetTimer) and effect.name == _STEP_TIMER for effect in effects):
                break  # no further step is scheduled
            effects = node.handle(Fired(host.now, _STEP_TIMER, unheard=frozenset()))
            after = read_marks(store, self._archive)
            yield from self._check_step(node, before, after)
            before = after
        else:
            yield "pruning does not come to rest"
        audit = self._audit(host, node)
        yield from audit.problems_of_copy(world.verifier)  # also tries peers' requests and `raclette db check`
        yield from audit.check_address_index()
        yield from _check_pruned(node, store, start, audit.marks)
        crashed_store = store.crash(Random(world.seed, _STREAM))  # keeps a random prefix of the writes since the sync
        yield from self._audit(host, Node(config, crashed_store)).problems()

    def _check_step(self, node: Node, before: Marks, after: Marks) -> Iterator[str]:
        """Check that a step has deleted as many blocks as its limits allow."""
        retention, target = node.config.limits.retention, after.target(node.config.keep_blocks)
        # The stored blocks below the target, newest first.
        blocks = [block for block in self._archive.branch(node.chain.head) if before.first <= block.number < target]
        deleted: list[bytes] = []  # the transactions of the blocks that the step should delete
        expected = before.first
        for block in blocks[::-1][: retention.step_blocks]:  # oldest first
            # The limits are tested before a block is added, so a step's last block may exceed them.
            if len(deleted) < retention.step_transactions and sum(map(len, deleted)) < retention.step_bytes:
                deleted += block.transactions
                expected += 1
        if after.first > expected or (after.first < expected and not _may_need_old_blocks(node)):
            yield f"a step moved the first block from {before.first} to {after.first}; expected {expected}"
        if after.final > before.final + retention.step_blocks:
            yield f"a step made {after.final - before.final} blocks final; expected at most {retention.step_blocks}"


def _may_need_old_blocks(node: Node) -> bool:
    """Return whether the node's engine may hold pruning back, because it still needs old blocks."""
    return optional_members(node.engine).oldest_needed is not None


def _check_pruned(node: Node, store: MemoryStore, start: Marks, marks: Marks) -> Iterator[str]:
    """Check a database whose pruning has ended; `start` are its marks before pruning, and `marks` those after."""
    keep = node.config.keep_blocks
    # If the engine finalises nothing, pruning itself makes blocks final at the depth `keep`.
    final = start.final if optional_members(node.engine).finalises else max(start.final, marks.head - keep)
    if marks.final != final:
        yield f"pruning has ended with block {marks.final} final; expected {final}"
    if marks.first < marks.target(keep) and not _may_need_old_blocks(node):
        yield f"pruning has ended at block {marks.first}; expected {marks.target(keep)}"
    oldest = min(indexed_heights(store), default=marks.first)
    unswept_blocks = marks.first - oldest
    if marks.head >= keep and unswept_blocks >= max(1, keep // _UNSWEPT_DIVISOR):
        yield f"the address index still has rows of block {oldest}; the first block is {marks.first}"
    if store.get(Table.INDEX, _TOKEN_HOLDER_KEY) is None:
        yield "pruning has deleted a row that names the holder of a token"
    if marks.first > start.first and store.get(Table.META, contract.FORMAT_KEY) == (1).to_bytes(4):
        yield "the pruned database has a format that versions without pruning open"


def _check_bad_settings(config: NodeConfig) -> Iterator[str]:
    """Check that a node refuses to start with a `keep_blocks` below the minimum, or below its `history`."""
    least = config.limits.retention.keep_min
    for keep, history in ((least - 1, 0), (least, least + 1)):
        with suppress(ConfigError):
            # A `keep` of 0 is valid: it turns pruning off. Otherwise the constructor must raise.
            if keep and Node(replace(config, keep_blocks=keep, history=history), MemoryStore()):
                yield f"a node starts with keep_blocks {keep} and history {history}; expected a refusal"
