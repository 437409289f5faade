"""Tests that a node's self-checks stop planted faults of its engine, and that peers cannot trigger them."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest
from term_cluster import TermCluster

from raclette import PROTOCOLS, SimConfig
from raclette.engine.contract import Draft, optional_members
from raclette.engine.effects import Adopt, Broadcast, Effect, Finalize, Persist, Publish, Send
from raclette.engine.events import BlockReceived, Event, Pending, Received, Started
from raclette.engine.message import Message
from raclette.engine.promises import LockPromise
from raclette.lab.mutants import find_mutant
from raclette.node.consensus import self_checks
from raclette.node.host import Connected, Drop, NodeStarted, Transmit
from raclette.node.node import Node
from raclette.primitives.errors import SelfCheckFailed
from raclette.primitives.units import SECOND
from raclette.protocols.hotstuff.engine import HotStuffEngine
from raclette.protocols.hotstuff.messages import Vote as HotStuffVote
from raclette.protocols.hybrid.messages import Signed
from raclette.protocols.kit import Word
from raclette.protocols.kit import message as kit_message
from raclette.protocols.mysticeti.engine import MysticetiEngine
from raclette.protocols.pbft import records as pbft_records
from raclette.protocols.senate.messages import Lock
from raclette.protocols.simplex.statements import DUMMY_HASH, Phase
from raclette.protocols.terms import Terms
from raclette.sim.config import Workload
from raclette.sim.simulate import Simulation
from raclette.store.contract import Table
from raclette.store.memory import MemoryStore

OTHER = b"\x07" * 32
KIT = "kit_protocol"
# Case -> protocol and parameters.
CASES: dict[str, tuple[str, dict[str, Any]]] = {
    **{name: (name, {}) for name in PROTOCOLS},
    "hybrid-simplex": ("hybrid", {"inner": "simplex"}),
    "kit": (KIT, {}),
}
# The kinds of signed messages in a run without faults that must be stored first. A new protocol needs a line.
BINDING = {
    "nakamoto": (),
    "pbft": ("pre-prepare", "prepare", "commit"),
    "ballot": ("vote",),
    "hotstuff": ("proposal", "again", "vote"),
    "mysticeti": ("vertex", "seal"),
    "simplex": ("proposal", "vote", "finalize"),
    "senate": ("candidate", "proposal", "prepare", "commit"),
    "hybrid": ("prepare", "commit", "entry"),
    "hybrid-simplex": ("vote",),
    "kit": ("proposal", "vote", "confirm"),
}
VOTING = [case for case in CASES if BINDING.get(case)]
Change = Callable[[Node, Event, tuple[Effect, ...]], tuple[Effect, ...]]


@pytest.fixture(autouse=True, scope="module")
def kit_protocol(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    folder = tmp_path_factory.mktemp("protocols")
    source = "from raclette.protocols.kit.example import Example, Parameters\n\nmake_engine = Example\n"
    (folder / f"{KIT}.py").write_text(source)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("RACLETTE_PATH", str(folder))
        yield


def simulation(case: str, interval: int = 3 * SECOND) -> Simulation:
    protocol, parameters = CASES[case]
    workload = Workload(count=6, interval=interval)
    return Simulation(
        SimConfig(protocol, accounts=4, parameters=parameters, workload=workload, checkers=("agreement",))
    )


def plant(node: Node, change: Change) -> None:
    """Pass the effects of each event of the node's engine through `change`."""
    handle = node.engine.handle
    node.engine.handle = lambda event: change(node, event, handle(event))


def give(node: Node, *effects: Effect) -> tuple[Any, ...]:
    """Run a turn in which the engine returns these effects."""
    node.engine.handle = lambda event: effects
    node.enqueue(Pending(node.out.now))
    try:
        return node.handle(Connected(node.out.now, OTHER))
    finally:
        del node.engine.handle


def contents(node: Node) -> tuple[Any, ...]:
    return dict(node.store.scan(Table.CONSENSUS)), node.chain.head, node.chain.finalized


def assert_stopped(node: Node, rule: str, *effects: Effect) -> None:
    """Check that the effects fail the rule and leave no trace, and that the node takes no further turn."""
    before, sent = contents(node), node.votes_cast
    node.config = replace(node.config, restarts_engine=True)
    with pytest.raises(SelfCheckFailed, match=rule):
        give(node, Persist(b"unrelated", b"record"), *effects)
    assert (contents(node), node.votes_cast, node.muted.until) == (before, sent, 0)
    assert not any(isinstance(effect, Drop) for effect in node.out.take())
    with pytest.raises(SelfCheckFailed, match=rule):
        node.handle(Connected(node.out.now, OTHER))


def signed_by(node: Node, effect: Effect) -> Message | None:
    claims = effect.message.claims() if isinstance(effect, Broadcast | Send | Publish) else ()
    return effect.message if claims and claims[0].author == node.node_id else None


def promises_in(node: Node, effect: Effect) -> tuple[Any, ...]:
    is_write = isinstance(effect, Persist) and effect.value is not None
    promises = node.engine.promise_reader.in_record(*effect) if is_write else ()
    return tuple(inner for promise in promises for inner in getattr(promise, "promises", (promise,)))


class Run:
    """A run without faults, with each node's engine effects."""

    def __init__(self, case: str, until: Callable[[Run], bool], interval: int = 3 * SECOND) -> None:
        world = simulation(case, interval).world
        self.nodes: list[Any] = [host.node for host in world.hosts]
        self.effects: dict[Node, list[Effect]] = {node: [] for node in self.nodes}
        for node in self.nodes:
            plant(node, self._note)
        while not until(self):
            assert world.kernel.now < 100 * SECOND
            world.run_until(world.kernel.now + SECOND // 4)

    def _note(self, node: Node, event: Event, effects: tuple[Effect, ...]) -> tuple[Effect, ...]:
        self.effects[node] += effects
        return effects

    def last(self, kind: str) -> tuple[Any, Any] | None:
        """Return a node and the last message of this kind that it has signed."""
        for node, effects in self.effects.items():
            for message in (signed_by(node, effect) for effect in reversed(effects)):
                if message is not None and message.kind == kind:
                    return node, message
        return None


def after(case: str, kind: str, blocks: int = 0) -> tuple[Any, Any, list[Effect]]:
    """Run until a node has signed a message of this kind; return it, the message and all its effects."""
    run = Run(case, lambda run: run.nodes[0].chain.head.number >= blocks and run.last(kind) is not None)
    node, message = run.last(kind)
    return node, message, run.effects[node]


def restarted(node: Node, store: Any = None) -> Any:
    fresh = Node(node.config, store or node.store)
    fresh.handle(NodeStarted(node.out.now))
    return fresh


def test_every_protocol_says_which_of_its_messages_bind() -> None:
    assert set(BINDING) == set(CASES)


@pytest.mark.parametrize("case", CASES)
def test_engine_has_a_reader_of_promises_unless_it_is_final_by_work(case: str) -> None:
    engine = simulation(case).world.hosts[0].node.engine
    by_work = case in PROTOCOLS and PROTOCOLS[case].declared.final_by_work
    assert (optional_members(engine).promise_reader is None) == by_work == (not BINDING[case])


# --- CHECK-1 --------------------------------------------------------------------------------------------------------


def pbft_rival(core: Any, vote: Any) -> Message:
    sign = core.own_prepare if vote.kind == "prepare" else core.own_commit
    return sign(vote.view, vote.height, OTHER, core.me)


def word_rival(replica: Any, word: Word) -> Message:
    changed = replace(word, due=not word.due) if word.kind == "vertex" else replace(word, block_hash=OTHER)
    return replica.codec.sign(changed, replica.signer)


def hybrid_rival(engine: Any, daily: Any) -> Message:
    return replace(daily, inner=pbft_rival(engine.run.engine.core, daily.inner))


def entry_rival(engine: Any, signed: Signed) -> Message:
    chain = engine.core.chain
    first = chain.header(signed.entry.block_hash)
    draft = Draft(first.timestamp + 1, mix_hash=first.mix_hash, nonce=first.nonce)
    entry = signed.entry._replace(block_hash=chain.build(chain.header(first.parent_hash), draft).hash)
    return Signed(entry, engine.core.sign(entry.block_hash))


def senate_rival(engine: Any, vote: Any) -> Message:
    return engine.core.own_vote(type(vote), vote.height, vote.round, OTHER)


# Case, the kind of a vote, and how the engine signs one that contradicts it.
RIVALS: list[tuple[str, str, Callable[[Any, Any], Message]]] = [
    ("pbft", "prepare", lambda engine, vote: pbft_rival(engine.core, vote)),
    ("pbft", "commit", lambda engine, vote: pbft_rival(engine.core, vote)),
    ("ballot", "vote", lambda engine, vote: engine.core.own_vote(vote.height, vote.round, OTHER)),
    ("hotstuff", "vote", word_rival),
    ("mysticeti", "vertex", word_rival),
    ("mysticeti", "seal", word_rival),
    ("simplex", "finalize", lambda engine, vote: engine.core.own_vote(Phase.DUMMY, vote.iteration, DUMMY_HASH, 0)),
    ("senate", "prepare", senate_rival),
    ("senate", "commit", senate_rival),
    ("hybrid", "prepare", hybrid_rival),
    ("kit", "vote", word_rival),
]


def test_second_vote_is_planted_in_every_protocol_that_votes() -> None:
    assert {CASES[case][0] for case, _, _ in RIVALS} == {CASES[case][0] for case in VOTING}


@pytest.mark.slow
@pytest.mark.parametrize(("case", "kind", "rival"), RIVALS, ids=[f"{case}-{kind}" for case, kind, _ in RIVALS])
def test_second_vote_is_stopped_also_after_a_restart(case: str, kind: str, rival: Any) -> None:
    node, vote, _ = after(case, kind)
    for running in (node, None):
        running = running or restarted(node)
        assert_stopped(running, "CHECK-1", Broadcast(rival(running.engine, vote)))


@pytest.mark.slow
def test_hybrid_member_signs_no_second_log_entry() -> None:
    node, signed, _ = after("hybrid", "entry")
    assert_stopped(node, "CHECK-1", Broadcast(entry_rival(node.engine, signed)))


@pytest.mark.slow
def test_second_vote_is_stopped_although_its_record_comes_first() -> None:
    node, vote, _ = after("pbft", "prepare")
    node = restarted(node)
    key = pbft_records.vote_key(vote.height, node.engine.core.window)
    record = Persist(key, pbft_records.encode_vote(vote.view, vote.height, OTHER))
    assert_stopped(node, "CHECK-1", record, Broadcast(pbft_rival(node.engine.core, vote)))


@pytest.mark.slow
def test_vote_that_has_left_memory_is_checked_against_its_record(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(self_checks, "VOTES_MAX", 2)
    node, _, _ = after("pbft", "prepare", blocks=4)
    core = node.engine.core
    give(node, Broadcast(core.own_prepare(0, 1, node.chain.canonical(1).hash, core.me)))
    assert_stopped(node, "CHECK-1", Broadcast(core.own_prepare(0, 1, OTHER, core.me)))


# --- CHECK-2 --------------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("case", [case for case in VOTING if case != "ballot"])
def test_older_record_cannot_replace_a_lock_or_round_also_after_a_restart(case: str) -> None:
    node, _, effects = after(case, BINDING[case][-1], blocks=2)
    writes = [effect for effect in effects if LockPromise in map(type, promises_in(node, effect))]
    older = next(effect for effect in writes if node.store.get(Table.CONSENSUS, effect.key) != effect.value)
    assert_stopped(node, "CHECK-2", older)
    assert_stopped(restarted(node), "CHECK-2", older)


@pytest.mark.slow
def test_pbft_view_change_must_show_the_prepared_certificate() -> None:
    node, _, _ = after("pbft", "commit")
    core = node.engine.core
    core.prepared = None
    node.engine.view_changing.start(1)
    assert_stopped(node, r"CHECK-2.*shows prepared \(0, 0\)", *core.take_effects())


@pytest.mark.slow
def test_pbft_replica_votes_in_no_view_that_it_has_left() -> None:
    node, vote, _ = after("pbft", "commit")
    core = node.engine.core
    node.engine.view_changing.start(1)
    give(node, *core.take_effects())
    assert_stopped(node, "CHECK-2.*shows view", Broadcast(core.own_commit(*vote.statement, core.me)))


@pytest.mark.slow
def test_hotstuff_replica_votes_on_no_lower_certificate() -> None:
    node, vote, _ = after("hotstuff", "vote", blocks=2)
    replica = node.engine.inner
    assert replica.say(HotStuffVote(vote.round + 1, OTHER, vote.below - 1))
    assert_stopped(node, "CHECK-2.*lock would fall", *replica.take_effects())


@pytest.mark.slow
def test_senate_timeout_must_show_the_lock() -> None:
    node, _, _ = after("senate", "commit")
    core = node.engine.core
    word = core.work.record
    word.lock, word.is_over = Lock(0, OTHER, ()), True
    core.persist_votes()
    give(node, *core.take_effects())
    assert_stopped(node, "CHECK-2.*shows lock", Broadcast(core.own_timeout(word.height, 0, None)))


# --- CHECK-3 --------------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["removed", "late"])
@pytest.mark.parametrize(("case", "kind"), [(case, kind) for case in VOTING for kind in BINDING[case]])
def test_message_is_stopped_unless_its_record_precedes_it(case: str, kind: str, fault: str) -> None:
    """The fault moves only the last record with a promise before the message, so unrelated ones remain."""
    hit: list[tuple[Node, tuple[Any, ...]]] = []

    def change(node: Node, event: Event, effects: tuple[Effect, ...]) -> tuple[Effect, ...]:
        sends = [place for place, one in enumerate(effects) if getattr(signed_by(node, one), "kind", "") == kind]
        writes = [place for place in range(sends[0] if sends else 0) if promises_in(node, effects[place])]
        if not writes:
            return effects
        hit.append((node, contents(node)))
        late = (effects[writes[-1]],) if fault == "late" else ()
        return *effects[: writes[-1]], *effects[writes[-1] + 1 :], *late

    run = simulation(case)
    for host in run.world.hosts:
        plant(host.node, change)
    with pytest.raises(SelfCheckFailed, match="CHECK-3"):
        run.run()
    ((node, before),) = hit
    assert contents(node) == before


@pytest.mark.slow
def test_vote_is_stopped_if_no_flush_precedes_it() -> None:
    with find_mutant("pbft", "P13").plant(), pytest.raises(SelfCheckFailed, match=r"CHECK-3.*on disk"):
        simulation("pbft").run()


# --- CHECK-4 --------------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES)
def test_block_that_conflicts_with_a_final_one_is_neither_adopted_nor_finalised(case: str) -> None:
    node = Run(case, lambda run: run.nodes[0].chain.head.number > 0).nodes[0]
    head = node.chain.head

    def children(running: Node) -> list[bytes]:
        blocks = [running.chain.build(head, Draft(head.timestamp + late)) for late in (1, 2)]
        for block in blocks:
            running.chain.check(block)
        return [block.hash for block in blocks]

    first, second = children(node)
    assert_stopped(node, "CHECK-4", Adopt(first), Finalize(first, b""), Adopt(second))
    node = Node(node.config, node.store)
    first, second = children(node)
    assert_stopped(node, "CHECK-4", Adopt(first), Finalize(first, b""), Finalize(second, b""))
    node = Node(node.config, node.store)
    first, second = children(node)
    give(node, Adopt(first), Finalize(first, b""))
    assert_stopped(node, "CHECK-4", Adopt(second))


# --- CHECK-5, and the other rules in a later term -------------------------------------------------------------------


def in_term_one(protocol: str = "pbft") -> TermCluster:
    cluster = TermCluster(protocol, 1, 2).start()
    cluster.change([0, 1])
    cluster.settle()
    return cluster


@pytest.mark.slow
@pytest.mark.parametrize("protocol", [name for name, found in PROTOCOLS.items() if found.has_fixed_committee])
def test_term_number_cannot_jump(protocol: str, monkeypatch: pytest.MonkeyPatch) -> None:
    extended = Terms.extended

    def skipping(terms: Terms, border: Any) -> Terms:
        return extended(terms, border._replace(record=replace(border.record, number=border.record.number + 1)))

    monkeypatch.setattr(Terms, "extended", skipping)
    with pytest.raises(SelfCheckFailed, match=r"CHECK-5.*term 2 is not the successor of term 0"):
        in_term_one(protocol)


@pytest.mark.slow
def test_term_neither_goes_back_nor_begins_above_an_unfinal_block() -> None:
    cluster = in_term_one()
    node = cluster.node(0)
    node.engine.terms = Terms(node.engine.terms.all[:1])
    assert_stopped(node, "CHECK-5.*term 0 does not continue term 1")
    node = cluster.node(1)
    terms = node.engine.terms
    block = node.chain.build(node.chain.head, Draft(node.chain.head.timestamp))
    border = terms.current.border._replace(header=block.header, record=terms.current.successor())
    node.engine.terms = terms.extended(border)
    assert_stopped(node, "CHECK-5.*unfinal")


@pytest.mark.slow
def test_second_vote_in_a_later_term_is_stopped_although_the_instance_finds_no_records() -> None:
    node = in_term_one().node(1)
    height = node.chain.finalized.number
    with find_mutant("pbft", "V4b").plant():
        node = Node(node.config, node.store)
    core = node.engine.core
    rival = Broadcast(core.own_prepare(0, height, OTHER, core.me))
    assert_stopped(node, "CHECK-1", *node.engine.instance.translate((rival,)))


# --- CHECK-6 --------------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("case", VOTING)
def test_wiped_node_may_get_and_relay_its_own_old_messages(case: str) -> None:
    old, _, effects = after(case, BINDING[case][-1], blocks=2)
    messages = list(filter(None, (signed_by(old, effect) for effect in effects)))
    node = restarted(old, MemoryStore())
    for message in messages:
        node.enqueue(Received(node.out.now, OTHER, message))
    node.handle(Connected(node.out.now, OTHER))
    cast = node.votes_cast
    give(node, *(Send(OTHER, message) for message in messages))
    assert node.votes_cast > cast


@pytest.mark.slow
def test_node_may_relay_a_twins_vote_that_its_failed_engine_had_signed_too() -> None:
    node, vote, _ = after("ballot", "vote")
    twins = node.engine.core.own_vote(vote.height, vote.round, OTHER)
    node.restart_engine(Started(node.out.now))
    node.handle(Connected(node.out.now, OTHER))
    assert any(isinstance(sent, Transmit) and sent.kind == "vote" for sent in give(node, Send(OTHER, twins)))


@pytest.mark.slow
@pytest.mark.parametrize("case", [case for case in VOTING if case != "ballot"])
def test_valid_certificates_of_a_conflicting_chain_change_no_final_block(case: str) -> None:
    """Both runs have the same keys, so all validators have equivocated."""
    ours = Run(case, lambda run: run.nodes[0].chain.finalized.number >= 2)
    theirs = Run(case, lambda run: run.nodes[0].chain.finalized.number >= 4, interval=2 * SECOND)
    node, rival = ours.nodes[0], theirs.nodes[0].chain
    final, now = node.chain.finalized, theirs.nodes[0].out.now
    assert rival.genesis.hash == node.chain.genesis.hash
    assert not rival.is_ancestor(final.hash, rival.finalized.hash)
    for number in range(1, rival.finalized.number + 1):
        block = rival.block(rival.canonical(number).hash)
        node.enqueue(BlockReceived(now, OTHER, block, rival.certificate(block.hash) or b""))
    for sender, effects in theirs.effects.items():
        for effect in effects:
            if isinstance(effect, Broadcast | Send | Publish):
                node.enqueue(Received(now, sender.node_id, effect.message))
    node.handle(Connected(now, OTHER))
    assert not node._inbox
    assert node.chain.is_ancestor(final.hash, node.chain.finalized.hash)


# --- custom protocols -----------------------------------------------------------------------------------------------


@kit_message
class Greeting(Word):
    """A word that a subclass adds."""


@pytest.mark.parametrize(("case", "engine"), [("hotstuff", HotStuffEngine), ("mysticeti", MysticetiEngine)])
def test_word_that_extends_a_built_in_protocol_is_checked_like_the_others(
    case: str, engine: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(engine, "messages", (*engine.messages, Greeting))
    node = Run(case, lambda run: run.nodes[0].out.now > 0).nodes[0]
    replica = node.engine.inner
    assert replica.say(Greeting(1))
    give(node, *replica.take_effects())
    assert replica.say(Greeting(2))
    assert_stopped(node, "CHECK-3", *(effect for effect in replica.take_effects() if type(effect) is not Persist))
