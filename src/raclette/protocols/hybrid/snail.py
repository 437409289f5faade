"""Mining, gossip and sync of the hybrid protocol's proof-of-work chain (HYB-1 to HYB-6 of spec/hybrid.md).

The protocol has two chains. A committee orders transactions on `core.chain`. The slow, mined *snail chain*,
`Snail.chain`, elects that committee for each *day* (term of office). It is run by an ordinary `nakamoto` engine that
knows nothing of this: `Snail.feed` gives it events, and translates its effects into those of the outer, hybrid engine.

In place of transactions, a snail block's body holds *records*:

- a `MinerRecord`, which identifies the miner;
- perhaps a `Proof`, a committee's signatures on a block that it ordered;
- members' *complaints* about a stalled committee;
- *fruits*, if the chain uses them: solutions of the same nonce search at an easier target, which compete for seats.

Missing blocks are synced in pages: `request_blocks` sends a `SnailQuestion`, the peer answers in `on_question`, and
`on_blocks` asks for the next page. The block tree never evicts a branch, and work on old blocks may be cheap. So a
branch that forks far below the head is *staged*: buffered outside the tree until it has more work than ours. If it is
too long for the buffer, a first pass only weighs it, and a second fetches it again, in spans (`deep_branches`).
"""

from collections.abc import Callable

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import SealCheck
from raclette.engine.effects import Accuse, Adopt, Effect, Fetch, Persist, Publish, Seal, Send, SetTimer
from raclette.engine.events import BlockReceived, Event, Pending, Sealed, Started, TimerFired
from raclette.primitives.errors import DecodeError, InvalidBlock, InvalidHeader, NotYet
from raclette.primitives.signing import Claim
from raclette.protocols import nakamoto
from raclette.protocols.hybrid.committee_schedule import Rules, Schedule
from raclette.protocols.hybrid.core import Core
from raclette.protocols.hybrid.deep_branches import Branch, Branches, block_bytes
from raclette.protocols.hybrid.fruit_pool import WAITING_MAX, FruitRules
from raclette.protocols.hybrid.fruits import Fruit, MinerRecord, body_root, is_block
from raclette.protocols.hybrid.messages import Complaint, FreshFruit, SnailBlock, SnailBlocks, SnailQuestion
from raclette.protocols.hybrid.records import COMPLAINTS_MAX, Proof, encode_records
from raclette.protocols.hybrid.snail_chain import SnailChain, check_shape, snail_genesis
from raclette.protocols.hybrid.snail_freshness import GrowthCheck
from raclette.protocols.hybrid.snail_requests import SyncRequests
from raclette.protocols.nakamoto.mining import REFRESH
from raclette.protocols.nakamoto.seal import target_of
from raclette.protocols.records import Archive, damaged

# HYB-5: database key prefix of the snail blocks, of all branches, that `archive_old` has not moved to the archive.
# These entries are the `records` of `setup` and `start`, which are unrelated to the records in a block's body.
RECORD = b"snail/"
# Most blocks and bytes in one answer to a sync request.
ANSWER_BLOCKS_MAX = 128
ANSWER_BYTES_MAX = 64 * 1024
# Greatest depth below the head at which a gossiped block is accepted and relayed. With the difficulty rule `asert`,
# mining on older blocks is cheaper: at this depth, with the defaults, a quarter of the head's cost.
SIDE_MAX = 64
# A *candidate* is a block whose nonce we search. This many bodies are remembered, since the search may report a nonce
# for a candidate that has just been replaced.
CANDIDATES_MAX = 4
# HYB-62: how many times faster than at `initial_difficulty` honest miners make up for a pause under `asert`.
CATCH_UP_SPEED_MAX = 4


class Snail:
    """One node's snail chain. Events carry `core.now`; timestamps are judged by the wall clock, `core.clock`."""

    def __init__(
        self, core: Core, rules: Rules, seal: SealCheck, proof_for: Callable[[Schedule], Proof | None]
    ) -> None:
        """Create the chain and its engine.

        `core` is the state shared with the hybrid engine; its `chain` is the one with the transactions. `rules` derive
        the `Schedule` of committees from snail blocks. `seal` verifies proofs of work. `proof_for` returns the proof
        that the next snail block should record.
        """
        parameters, setup = core.parameters, core.setup
        self._core = core
        self._rules = rules
        self._proof_for = proof_for
        lots_by_work = parameters.fruit_lots == "work"
        self.fruit_rules = FruitRules(parameters.fruits, parameters.freshness, seal, lots_by_work)
        genesis = snail_genesis(core.chain.genesis, parameters.initial_difficulty)
        self.archive = Archive(setup)  # on-disk storage for old blocks, which a restart does not replay
        self.chain = SnailChain(core.chain.chain_id, genesis, rules, self.fruit_rules, self._make_records, self.archive)
        # The inner engine gets no stored state, since `start` replays the blocks to it.
        self._engine = nakamoto.make_engine(
            setup._replace(parameters=parameters.snail, chain=self.chain, records={}, archive=None),
            seal_check=self.fruit_rules.block_seal,
        )
        # Set with each new snail head. The hybrid engine clears it when it reacts.
        self.head_moved = False
        # Depth in blocks of the deepest reorganisation since the start.
        self.deepest_reorg = 0
        # Complaints about the newest day, by author, and fruits by hash: what the next block may hold.
        self.complaints: dict[bytes, Complaint] = {}
        self._fruits: dict[bytes, Fruit] = {}
        # Goes into each `MinerRecord`, so that successive candidates differ.
        self._counter = 0
        # Body root (a header's `transactions_root`) -> records, of our latest candidates, oldest first.
        self._candidates: dict[bytes, tuple[bytes, ...]] = {}
        # For each peer: the open sync requests, and its staged branch.
        self._questions = SyncRequests()
        self._branches = Branches()
        # After a restart, an outdated chain may look current, so the node signs only once it has seen the chain grow.
        # We `note` own and gossiped blocks as evidence. Synced ones prove nothing: all peers may have been down.
        self._growth = GrowthCheck(self.chain.on_branch, parameters, is_new=not setup.records)
        # Height of the head when the node started.
        self._start_height = 0

    def has_grown(self) -> bool:
        """Return whether new blocks show that miners extend this chain now (HYB-18)."""
        return self._growth.is_proved()

    # --- the proof-of-work engine ---------------------------------------------------------------------------------

    def feed(self, event: Event, *, relay: bool = False) -> None:
        """Pass an event to the proof-of-work engine and persist new blocks; with `relay`, publish them too."""
        effects = self._engine.handle(event)
        for block in self.chain.take_added_blocks():
            self._core.emit(Persist(RECORD + block.hash, block.encoded))
            if relay:
                self._core.emit(Publish(self.message(block)))
        for effect in effects:
            self._translate_effect(effect)

    def _translate_effect(self, effect: Effect) -> None:
        core = self._core
        match effect:
            case Adopt(block_hash):
                reverted_count = self.chain.adopt(block_hash)
                self.deepest_reorg = max(self.deepest_reorg, reverted_count)
                self.head_moved = True
                # Keep only complaints about the newest day. Their `election` is the snail block that elected the day.
                election = self.chain.schedule().day.snail_hash
                self.complaints = {
                    author: complaint for author, complaint in self.complaints.items() if complaint.election == election
                }
            case Publish():
                pass  # our own block: `feed` has published it
            case Fetch(peer, block_hash):
                self.request_blocks(peer, block_hash)
            case Seal(header, target):
                # Start the nonce search. With fruits it uses their easier target.
                core.emit(Seal(header, self.fruit_rules.target(self._paced_target(header, target))))
            case Accuse(peer, reason, evidence):
                core.accuse(peer, f"snail-{reason}", evidence)
            case _:
                core.emit(effect)

    def _paced_target(self, header: Header, target: int) -> int:
        """Return the target that this node mines for, which may be harder than the one that validity needs (HYB-62)."""
        parameters = self._core.parameters
        is_soon = header.timestamp - self.chain.head.timestamp <= parameters.block_interval_s
        if parameters.difficulty_rule != "asert" or not is_soon:
            return target
        return min(target, target_of(max(1, parameters.initial_difficulty // CATCH_UP_SPEED_MAX)))

    def start(self, records: list[Block]) -> None:
        """Replay the stored blocks that are not archived, lowest first, and begin to mine."""
        head = self.chain.head.hash
        for block in sorted(records, key=lambda block: (block.number, block.hash)):
            if self.chain.is_archived(block.hash):  # The node crashed after archiving it, before deleting its old key.
                self._core.emit(Persist(RECORD + block.hash, None))
            for effect in self._engine.handle(BlockReceived(self._core.now, peer=None, block=block, certificate=b"")):
                if isinstance(effect, Adopt):
                    head = effect.block_hash
                elif isinstance(effect, SetTimer):
                    self._core.emit(effect)
        # Adopt only the last head. During the replay two branches may take the lead in turn, and each switch would
        # rewrite the archive's index.
        self.chain.adopt(head)
        self._start_height = self.chain.head.number
        # Discard the list of added blocks: they are already stored, and need no relaying.
        self.chain.take_added_blocks()
        self.head_moved = True
        self.feed(Started(self._core.now))

    def archive_old(self) -> None:
        """Write the event's changes to the archive, then delete the newly archived blocks' `RECORD` keys (HYB-5)."""
        archived = self.chain.archive_old()
        self._core.emit(*self.archive.take_effects(), *(Persist(RECORD + block_hash, None) for block_hash in archived))

    def on_sealed(self, header: Header) -> None:
        """Process a header that our miner has solved: a block or, with fruits, a fruit and perhaps a block (HYB-40)."""
        core = self._core
        self._growth.note(header, core.clock)
        fruits_per_block = self.fruit_rules.expected  # 0 on a chain without fruits, where each solution is a block
        if not fruits_per_block:
            self.feed(Sealed(core.now, header), relay=True)
            return
        records = self._candidates.get(header.transactions_root)
        if records is None:  # the candidate is too old
            return
        fruit = Fruit.of(header, records)
        if is_block(header, fruits_per_block):  # the solution also meets the harder target
            self.feed(Sealed(core.now, header), relay=True)
        self.on_fruit(fruit)
        # Fire the engine's refresh timer to go on mining. The new candidate has a new counter, and so other solutions.
        self.feed(TimerFired(core.now, REFRESH))

    def renew_candidate(self) -> None:
        """Tell the inner engine that there is more to record, as a new transaction would on an ordinary chain."""
        self.feed(Pending(self._core.now))

    def _make_records(self, schedule: Schedule, parent: Header) -> tuple[bytes, ...]:
        """Build and remember the body of a candidate on `parent`. `SnailChain` calls this for the miner (HYB-6)."""
        complaints: list[Complaint] = []
        for author in sorted(self.complaints):
            complaint = self.complaints[author]
            try:
                self._rules.check_complaint(schedule, complaint.election, complaint.author)
            except InvalidBlock:
                continue
            complaints.append(complaint)
        fruits = self.fruit_rules.pick(self._fruits, parent, self.chain.header, self.chain.fruits_of)
        self._counter += 1
        miner = MinerRecord(self._core.me, self._pointer(parent).hash, self._counter)
        records = encode_records(miner, self._proof_for(schedule), complaints[:COMPLAINTS_MAX], fruits)
        self._candidates[body_root(records)] = records
        if len(self._candidates) > CANDIDATES_MAX:
            del self._candidates[next(iter(self._candidates))]
        return records

    def _pointer(self, parent: Header) -> Header:
        """Return the block that dates a new fruit: `stable_depth` below `parent`, or its oldest known ancestor."""
        pointer = parent
        for _ in range(self._core.parameters.stable_depth):
            ancestor = self.chain.header(pointer.parent_hash) if pointer.number else None
            pointer = ancestor or pointer
        return pointer

    # --- messages -------------------------------------------------------------------------------------------------

    def message(self, block: Block) -> SnailBlock:
        """Build the announcement of a known block, with the signatures in its records listed for verification."""
        return SnailBlock(block, self.chain.signatures_in(block.hash))

    def on_block(self, peer: bytes, block: Block) -> None:
        """Process a gossiped block. One far below the head, where work may be cheap, only triggers a sync request."""
        if block.number + SIDE_MAX < self.chain.head.number:
            if self.chain.header(block.hash) is None:
                self.request_blocks(peer, target=b"")
            return
        if self.chain.header(block.hash) is not None:
            # HYB-18: a known block may still be newly mined, if a sync answer delivered it before the gossip did.
            if block.number > self._start_height:
                self._growth.note(block.header, self._core.clock)
        elif self._is_well_formed(peer, block):
            self._growth.note(block.header, self._core.clock)
            self.feed(BlockReceived(self._core.now, peer, block, certificate=b""), relay=True)

    def on_blocks(self, peer: bytes, answer: SnailBlocks) -> None:
        """Process a page of requested blocks, and request the next."""
        branch = self._branches.get(peer)
        staged_tip = branch.tip if branch is not None else None
        request = self._questions.answered(self._core.now, peer, answer, staged_tip)
        if request is None:
            return  # a duplicate, or an answer to a request from before a restart; not a fault
        last = answer.blocks[-1].header if answer.blocks else None
        for block in answer.blocks:
            if not self._is_well_formed(peer, block) or not self._add_or_stage(peer, block):
                self._branches.forget(peer)
                return
            branch = self._branches.get(peer)
            if branch is not None and branch.tip.hash != block.hash:
                # HYB-9: `_add_or_stage` has rewound the tip to the fork, to begin the second pass.
                self.request_blocks(peer, target=b"", above=branch.tip)
                return
        # Stop after the last page, or after one without progress: the request was for blocks above height `upto`.
        if last is None or not answer.more or last.number <= request.upto:
            self._branches.forget(peer)
        elif self._branches.get(peer) is not None or self.chain.header(last.hash) is not None:
            # The page was staged or accepted, so the next one can build on it.
            # Name `last` explicitly. While the peer's branch is lighter, our locator (a sample of hashes of the head's
            # branch) lacks it, so the peer would send the same page again.
            self.request_blocks(peer, target=b"", above=last)

    def _add_or_stage(self, peer: bytes, block: Block) -> bool:
        """Give a block to the inner engine, or stage it (HYB-9). Return False to abandon this peer's download."""
        branch = self._branches.get(peer)
        if branch is not None and branch.tip.hash != block.parent_hash:
            self._branches.forget(peer)
            branch = None
        if branch is None and not self._forks_far_below(block):
            self.feed(BlockReceived(self._core.now, peer, block, certificate=b""))
            return True
        if not self._has_valid_header(peer, block, branch):
            return False
        if branch is None:
            fork = self.chain.header(block.parent_hash)
            # Below `lowest_parent`, the ancestors that validation needs are pruned.
            if fork is None or fork.number < self.chain.lowest_parent:
                return False
            branch = Branch(fork, self.chain.work(fork.hash))
        if self._branches.add(peer, block, branch) is None:  # evicted, as the lightest of too many branches
            return False
        # `take` returns the blocks that may enter the tree: none until the branch has more work than our head. If a
        # second pass is needed, it returns None, and rewinds `branch.tip` to the fork.
        released = branch.take(self.chain.work(self.chain.head.hash))
        # Staging is over unless the second pass has further spans to come.
        if released and not branch.expected_span_ends:
            self._branches.forget(peer)
        for staged_block in released or ():
            self.feed(BlockReceived(self._core.now, peer, staged_block, certificate=b""))
        return True

    def _forks_far_below(self, block: Block) -> bool:
        """Return whether the block is new and its parent is far below the head."""
        parent = self.chain.header(block.parent_hash)
        is_far = parent is not None and parent.number + SIDE_MAX < self.chain.head.number
        return is_far and self.chain.header(block.hash) is None

    def _has_valid_header(self, peer: bytes, block: Block, branch: Branch | None) -> bool:
        """Return whether the header is valid on a staged branch or the tree; accuses the peer if it is invalid."""
        staged_headers = branch.headers if branch is not None else {}

        def lookup(block_hash: bytes) -> Header | None:
            return staged_headers.get(block_hash) or self.chain.header(block_hash)

        parent = lookup(block.parent_hash)
        try:
            if parent is not None:
                self._engine.check_header(block.header, parent, lookup, self._core.clock)
        except NotYet:
            return False
        except InvalidHeader as fault:
            self._core.accuse(peer, f"snail-{fault.reason}")
            return False
        return parent is not None

    def _is_well_formed(self, peer: bytes, block: Block) -> bool:
        """Return whether the block is well-formed, which needs no known parent; accuses the peer if not."""
        try:
            check_shape(block)
        except InvalidBlock as fault:
            self._core.accuse(peer, fault.reason)
            return False
        return True

    def request_blocks(self, peer: bytes, target: bytes, above: Header | None = None) -> None:
        """Request the blocks up to `target` (empty: the peer's head), after `above` or the staged branch (HYB-7)."""
        core = self._core
        # A peer is asked again only after it has answered or its request has timed out.
        if peer == core.me or not self._questions.may_ask(core.now, peer):
            return
        is_next_page = above is not None
        branch = self._branches.get(peer)
        if above is None and branch is not None:
            above = branch.tip
        self._questions.ask(core.now, peer, above.number if above is not None else 0, is_next_page=is_next_page)
        known = (above.hash,) if above is not None else ()
        core.emit(Send(peer, SnailQuestion((*known, *self.chain.locator()), target)))

    def on_question(self, peer: bytes, question: SnailQuestion) -> None:
        """Answer a block request with one bounded page (HYB-7)."""
        if not self._core.may_answer(peer):  # counts the request against the peer's rate limit
            return
        blocks: list[Block] = []
        signatures: list[Claim] = []  # those in the blocks' records, in the form in which a node verifies them
        size, more = 0, False
        for block in self.chain.blocks_after(question.locator, question.target):
            size += block_bytes(block)
            if len(blocks) == ANSWER_BLOCKS_MAX or (blocks and size > ANSWER_BYTES_MAX):
                more = True
                break
            blocks.append(block)
            signatures += self.chain.signatures_in(block.hash)
        self._core.emit(Send(peer, SnailBlocks(tuple(blocks), more, tuple(signatures))))

    def on_complaint(self, complaint: Complaint) -> None:
        """Keep and relay a peer's complaint once (HYB-12), unless elections have a fixed interval (HYB-19)."""
        if complaint.author not in self.complaints and not self._rules.interval:
            self.complain(complaint)

    def complain(self, complaint: Complaint) -> None:
        """Keep a valid complaint for the next block and publish it (HYB-12)."""
        try:
            self._rules.check_complaint(self.chain.schedule(), complaint.election, complaint.author)
        except InvalidBlock:
            return  # the peer may be on another branch, with other seats; not a fault
        self.complaints[complaint.author] = complaint
        self._core.emit(Publish(complaint))
        self.renew_candidate()

    def on_fruit(self, fruit: Fruit) -> None:
        """Keep a fruit for the next block and relay it once (HYB-43).

        Fruits on side branches are ignored: their work may be cheap, and they would evict others.
        """
        if fruit.hash in self._fruits or not self.fruit_rules.is_wanted(fruit, self.chain.head, self.chain.on_branch):
            return
        self._fruits[fruit.hash] = fruit
        if len(self._fruits) > WAITING_MAX:
            del self._fruits[next(iter(self._fruits))]
        self._core.emit(Publish(FreshFruit(fruit)))
        self.renew_candidate()


def restore_block(key: bytes, value: bytes) -> Block:
    """Decode a stored block. Raises StoreDamaged."""
    try:
        return Block.decode(value)
    except DecodeError as error:
        raise damaged(key, error) from error
