"""Checker `trust`: a node with a trusted block follows only that block's ancestors, and votes only once it has it.

An operator names a *trusted block* to protect a joining node from a *second history*: another certified chain, signed
with the keys of the *founders* (the validators of genesis). That needs the keys of a quorum, which breaks what all
other checkers assume. So the attack runs at the end, in a separate simulation of three nodes. The *victim*, a validator
that is new or far behind, first meets the *liar*, which serves the second history, and later the *server*, a copy of an
honest node. Before it imports blocks, the victim asks for a *proof*: the headers up to its trusted block.

A *term* is the period of one validator set. A *reset* is the operators' replacement of the validators without a vote.
A node is *active* if it may vote, and otherwise *passive*. Its `chain.first` is the height from which it stores all
blocks, 0 if it has pruned none. TERM-n are rules of spec/terms.md.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import cast

from raclette.chain.block import Block
from raclette.node.config import NodeConfig
from raclette.node.host import HostedNode
from raclette.node.node import Node
from raclette.node.trusted_block import TrustedBlock
from raclette.primitives.errors import StoreRefused
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Signer, Verifier
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.terms import TermRecord, Terms, TermsEngine
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.checkers.stored_rows import copy_of
from raclette.sim.config import make_signers
from raclette.sim.kernel import Kind
from raclette.sim.second_history import Answer, History, SecondHistory, make_history
from raclette.sim.upkeep import last_certified, running_nodes, stored_resets
from raclette.sim.world import World, WorldSetup
from raclette.store.contract import Table
from raclette.store.memory import MemoryStore

_STREAM = 763  # number of this checker's own random stream
_VICTIM, _SERVER = 0, 2  # node indices; the liar is 1
# The tables that a node with another key does not take over: votes, bans and its clients' transactions.
_PRIVATE_TABLES = (Table.CONSENSUS, Table.PEERS, Table.OUTBOX)
# The server is linked only after the liar has sent its third proof.
_SERVER_LINKED_AT_NS = 3 * SECOND
_SYNC_TIMEOUT_NS = 60 * SECOND  # the virtual time in which the victim must catch up
_CHECK_INTERVAL_NS = 500 * MILLISECOND


class Trust(Base):
    """Checker for runs in which a node is given a trusted block.

    The simulator calls `look` periodically and `finish` at the end. `subject` has the run's configuration and an
    archive of its blocks. The inherited `report` adds to `violations`; this checker stops at its first.
    """

    name = "trust"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._subject = subject
        self._random = Random(subject.config.seed, _STREAM)
        # The lagging victim's database: a copy of the first unpruned one that had more than one final block.
        self._early_store: MemoryStore | None = None

    def look(self, world: World) -> None:
        """Check the nodes' roles during the run, and copy an early database for the lagging victim."""
        for host, node in running_nodes(world):
            if self._early_store is None and node.chain.finalized.number > 1 and not node.chain.first:
                self._early_store = copy_of(host.store, _PRIVATE_TABLES)
            if not self.violations and (problem := _check_role(node)):
                self.report(world, host.index, problem)

    def finish(self, world: World) -> None:
        """Stage the attacks after a run that has certified blocks, and neither violations nor resets."""
        nodes = [(host, node) for host, node in running_nodes(world) if last_certified(node).number]
        if self.violations or not nodes or any(stored_resets(host.store) for host, _ in nodes):
            return
        # The source of the true chain is the node that stores the most final blocks.
        host, node = max(nodes, key=lambda pair: pair[1].chain.finalized.number - pair[1].chain.first)
        self.view_of(host)  # copies the node's branch into the checkers' archive of blocks
        if problem := next(self._run_attacks(world, node), ""):
            self.report(world, host.index, problem)

    def _run_attacks(self, world: World, source: Node) -> Iterator[str]:
        """Attack a new and a lagging victim that trust a block of `source`, and yield what they do wrong."""
        archive = self._subject.archive
        # The true chain from genesis on, so that a block's index is its number.
        branch = list(archive.branch(archive.blocks[last_certified(source).hash].header))[::-1]
        # All three nodes derive their configuration from this one, which never prunes. The victim has a founder's key
        # but not its stored votes: with `seeks_unknown_votes` it would stop signing when it met one of them (TERM-58).
        passive_config = replace(source.config, active=False, trusted=None, keep_blocks=0, seeks_unknown_votes=False)
        # Liar and server get arbitrary keys of their own.
        liar_config, server_config = (
            replace(passive_config, signer=world.signatures.signer(bytes((seed_byte,)) * 32)) for seed_byte in (1, 2)
        )
        signers = {signer.public_key: signer for signer in make_signers(self._subject.config)}
        terms = cast(Terms, source.view.terms()).all
        founders = [signers[node_id] for node_id in terms[0].record.validators]
        victim_signer = founders[0]
        decides_alone = any(_has_majority(victim_signer.public_key, term.record) for term in terms)
        # The separate simulations start their clocks after the end of this run (ns since 1970).
        epoch = max(world.epoch + world.kernel.now, branch[-1].header.timestamp * SECOND) + SECOND
        # At most one transaction of the run is reused, to give validators something to propose.
        payments = [source.decode(raw) for block in branch for raw in block.transactions][:1]
        yield from _check_start(server_config, source, branch[-1])
        # Pairs of (the liar's answer from the third request for a proof on, the victim's database). The new victim
        # finally gets the true proof, and must still refuse the second history's blocks. The lagging victim already has
        # final blocks that contradict that history, so it only gets false proofs, and then no answer.
        cases: list[tuple[Answer, MemoryStore | None]] = [("true", MemoryStore()), ("none", self._early_store)]
        # Only the new victim is shown the second history, and its case is skipped if the source has pruned block 1.
        history = (
            make_history(liar_config, founders, payments, world.verifier, epoch) if source.chain.first <= 1 else None
        )
        for last_answer, store in cases:
            if store is None:
                continue
            victim_height = Node(passive_config, store).chain.finalized.number
            # The victim must lack blocks, and the source must not have pruned them.
            if not source.chain.first - 1 <= victim_height < branch[-1].number:
                continue
            lacking = branch[victim_height + 1 :]
            trusted = self._random.choice([lacking[0], lacking[-1], self._random.choice(lacking)])  # favours the ends
            if decides_alone:  # the victim could go on from an earlier block by itself
                trusted = branch[-1]
            true_headers = [block.header for block in branch[: trusted.number + 1]]
            # The liar's database, and the messages that it replays to the victim. Both are empty for the lagging one.
            served = History(MemoryStore()) if victim_height or history is None else history
            signer = _CountingSigner(victim_signer)
            config = replace(
                passive_config, signer=signer, active=True, trusted=TrustedBlock(trusted.number, trusted.hash)
            )
            victim = signer.node = Node(config, store)
            # The liar's first proof has only false headers. Its second has false ones below the trusted header.
            attacker = SecondHistory(
                Node(liar_config, served.store), served.frames, true_headers, ["false", "spliced", last_answer]
            )
            server = _make_server(server_config, source, first=victim_height + 1)
            # Start after the second history's timestamps: `make_history` runs for at most 10 s from `epoch`.
            attack_world = _make_attack_world([victim, attacker, server], epoch + 20 * SECOND, world.verifier)
            for transaction in payments:
                attack_world.submit(_VICTIM, transaction)
            who = f"a node at block {victim_height} that trusts block {trusted.number} and meets a liar first"
            yield from (f"{who} {problem}" for problem in _catch_up(attack_world, victim, signer, branch))


def _has_majority(node_id: bytes, record: TermRecord) -> bool:
    seats = dict(zip(record.validators, record.weights, strict=True))
    return 2 * seats.get(node_id, 0) > sum(seats.values())


def _make_server(config: NodeConfig, source: Node, first: int) -> Node:
    """Return a copy of `source` that has just the blocks from `first` on, as far as pruning allows."""
    server = Node(config, copy_of(source.store, _PRIVATE_TABLES))
    # Pruning keeps the header and certificate of each term's `base`, the block above which the term begins. Each call
    # deletes only a few blocks, so repeat it.
    anchors = {term.base.number for term in cast(Terms, server.view.terms()).all}
    while server.chain.prune(first, anchors):
        pass
    return server


def _make_attack_world(nodes: Sequence[HostedNode], epoch: int, verifier: Verifier) -> World:
    """Return a running world of victim, liar and server, in which the server is not linked yet."""
    # `graph` lists each node's peers. `plan` schedules the call of `connect`; the arguments before it label the event.
    world = World(WorldSetup(graph=[[1], [0], []], epoch=epoch), lambda index, _: nodes[index], verifier)
    world.plan(_SERVER_LINKED_AT_NS, Kind.LINK, _VICTIM, _SERVER, world.connect, (_VICTIM, _SERVER))
    world.run_until(1)  # 1 ns: this starts the nodes
    return world


class _CountingSigner:
    """Signer that counts its uses while `node` lacks its trusted block."""

    node: Node | None = None  # set once the node is built, which needs this signer first

    def __init__(self, signer: Signer) -> None:
        self._signer, self.public_key = signer, signer.public_key
        self.premature_signatures = 0

    def sign(self, digest: bytes) -> bytes:
        if self.node is None or not _has_trusted_block(self.node):
            self.premature_signatures += 1
        return self._signer.sign(digest)

    def draw(self, alpha: bytes) -> bytes:
        """Evaluate the verifiable random function, which does not count as signing."""
        return self._signer.draw(alpha)


def _has_trusted_block(node: Node) -> bool:
    """Return whether the node has finalised its trusted height, or needs none. `_catch_up` checks the hashes."""
    return node.config.trusted is None or node.chain.finalized.number >= node.config.trusted.number


def _check_role(node: Node) -> str:
    """Describe a node that is active (may vote) or passive when it should not be; return "" if its role is right."""
    is_active = cast(TermsEngine, node.engine)._setup.active
    # `reset_ahead` is a reset whose term has not yet begun at this node.
    should_be_active = node.config.active and _has_trusted_block(node) and node.reset_ahead is None
    if is_active == should_be_active:
        return ""
    return f"is {'active' if is_active else 'passive'} at block {node.chain.finalized.number}"


def _check_start(config: NodeConfig, source: Node, final: Block) -> Iterator[str]:
    """Check that a node refuses to start if its database contradicts its trusted block."""
    with suppress(StoreRefused):  # the expected refusal skips the `yield`
        # Trust a wrong hash (the parent's) at the final block's height.
        Node(
            replace(config, trusted=TrustedBlock(final.number, final.header.parent_hash)),
            copy_of(source.store, _PRIVATE_TABLES),
        )
        yield f"a node starts although its final block {final.number} is not the trusted one"


def _catch_up(
    attack_world: World, victim: Node, signer: _CountingSigner, true_branch: Sequence[Block]
) -> Iterator[str]:
    """Run the separate simulation until the victim has the true blocks `true_branch`; yield its mistakes."""
    chain = victim.chain
    while chain.finalized.number < true_branch[-1].number:
        if attack_world.kernel.now >= _SYNC_TIMEOUT_NS:
            progress = f"block {chain.finalized.number} of {true_branch[-1].number}"
            yield f"has only reached {progress} after {_SYNC_TIMEOUT_NS // SECOND} s"
            return
        attack_world.run_until(attack_world.kernel.now + _CHECK_INTERVAL_NS)
        final = chain.finalized
        # A victim that decides alone may have gone beyond the true branch.
        if final.number < len(true_branch) and final.hash != true_branch[final.number].hash:
            yield f"has finalised the false block {chain.finalized.number}"
        if signer.premature_signatures:
            yield "has signed before it had that block"
        if problem := _check_role(victim):
            yield problem
    if victim.penalties.score(attack_world.hosts[_SERVER].node_id):
        yield "has penalised the honest peer"
