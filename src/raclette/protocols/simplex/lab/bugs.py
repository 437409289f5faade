"""Planted bugs of Simplex, each removing one condition of its safety.

The conditions: no honest replica both votes for the dummy block and finalizes in one iteration, quorums share an honest
replica, and a proposal accounts for every earlier iteration.

Each *mutant* monkey-patches the real code (`Swap`), and randomised tests must then report one of its `invariants`.
`SAFETY` and `PROGRESS` list the checkers of agreement and of liveness. `source` says where the bug or the rule was
published. SIM-n are rules of spec/simplex.md.

A replica votes for the *dummy block* when it times out. A block with a quorum of votes is *notarized*. `core` is the
engine's state: `slot(iteration)` has the received votes, and `promises` is the stored record of its own.
"""

from typing import Any

from raclette.chain.header import Header
from raclette.engine.effects import Effect, Persist
from raclette.engine.events import Event
from raclette.lab.mutants.contract import Mutant
from raclette.lab.mutants.planting import PROGRESS, SAFETY, Swap, mutant
from raclette.protocols.committee import Committee, Votes
from raclette.protocols.simplex import voting
from raclette.protocols.simplex.engine import SimplexEngine
from raclette.protocols.simplex.messages import Proposal, Vote
from raclette.protocols.simplex.records import Promises, Restored
from raclette.protocols.simplex.recovery import Recovery
from raclette.protocols.simplex.statements import DUMMY_HASH, Certificate, Phase
from raclette.protocols.simplex.voting import Voting

# The original functions, saved before any patch so that their replacements can call them.
_init = Committee.__init__
_handle = SimplexEngine.handle
_restore = Recovery.restore
_leave_iteration = Voting._leave_iteration
_on_proposal = Voting.on_proposal
_on_vote = Voting.on_vote


def _finalize_every_block(self: Voting, certificate: Certificate) -> bool:
    return certificate.phase is Phase.NOTARIZED


def _leave_and_vote_dummy(self: Voting, certificate: Certificate, me: int) -> None:
    """Vote for the dummy block after finalizing, as if the timer had not been cancelled."""
    finalizes = self.may_finalize(certificate)
    _leave_iteration(self, certificate, me)
    if finalizes and self.core.in_window(certificate.iteration):  # the engine still keeps that iteration's votes
        vote = self.core.own_vote(Phase.DUMMY, certificate.iteration, DUMMY_HASH, me)
        self.core.count_own_vote(vote)
        self.core.broadcast(vote)


def _quorum_of_f_plus_1(self: Committee, ids: Any, chain_id: int, weights: Any = (), **options: Any) -> None:
    _init(self, ids, chain_id, weights, **options)
    self.quorum = self.faults + 1


def _any_signatures(votes: dict[int, Vote], block_hash: bytes) -> Votes:
    """Collect (sender, signature) of all votes, whichever block they name."""
    return tuple(sorted((number, vote.claim.signature) for number, vote in votes.items()))


def _on_vote_of_any_iteration(self: Voting, vote: Vote) -> None:
    """Count dummy votes of earlier iterations for the current one."""
    core = self.core
    if vote.sender != core.me and vote.phase is Phase.DUMMY and vote.iteration < core.iteration:
        votes = core.slot(core.iteration).votes[Phase.DUMMY]
        votes.setdefault(vote.sender, vote)
        core.touched[core.iteration, Phase.DUMMY] = None  # makes the engine count these votes again
    _on_vote(self, vote)


def _extends_anything(self: Voting, parent: Header, iteration: int) -> bool:
    """Accept as parent the last final block or any descendant of it, notarized or not."""
    return self.core.path_from_final(parent) is not None


def _parent_notarized_only(self: Voting, parent: Header, iteration: int) -> bool:
    """Check the parent's notarization, but not the skipped iterations."""
    core = self.core
    is_notarized = any(certificate.block_hash == parent.hash for certificate in core.notarized.values())
    return parent.hash == core.final.hash or (is_notarized and core.path_from_final(parent) is not None)


def _take_second_proposal(self: Voting, message: Proposal) -> None:
    """Vote for the leader's latest proposal, even after a first vote."""
    core = self.core
    if message.iteration == core.iteration and core.promises.voted not in (b"", message.header.hash):
        # Forget the own vote, and the leader's first proposal, which is logged as the leader's vote.
        core.promises.voted = b""
        core.slot(message.iteration).votes[Phase.NOTARIZED].pop(message.sender, None)
    _on_proposal(self, message)


def _handle_without_records(self: SimplexEngine, event: Event) -> tuple[Effect, ...]:
    return tuple(effect for effect in _handle(self, event) if not isinstance(effect, Persist))


def _restore_without_promises(self: Recovery, state: Restored) -> None:
    """Restore the iteration, but not the votes cast in it."""
    state.promises = Promises(state.promises.iteration)
    _restore(self, state)


# A replica that breaks the first condition is convicted and banned, so X1 and X2 may break progress first.
# "Caught by" names the checkers that fire in the bug's stored run (tests/replays/test_mutants_caught).
MUTANTS: tuple[Mutant, ...] = (
    mutant(
        "X1",  # breaks SIM-22; caught by "equivocation"
        "simplex",
        "a notarized block is finalized although the timer had expired and the dummy block was voted for",
        source="Chan & Pass 2023, section 2: finalize only if the timer did not fire",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(Voting, "may_finalize", _finalize_every_block),),
    ),
    mutant(
        "X2",  # breaks SIM-22 and SIM-30; caught by "equivocation"
        "simplex",
        "the timer of a finalized iteration is not cancelled: the dummy block is voted for afterwards",
        source="Chan & Pass 2023, section 2: the timer is cancelled, and never fires",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(Voting, "_leave_iteration", _leave_and_vote_dummy),),
    ),
    mutant(
        "X3",  # breaks SIM-1; caught by "certificates"
        "simplex",
        "a quorum is f+1 replicas",
        source="Bano et al., Twins, arXiv:2004.10617 (planted there)",
        invariants=SAFETY,
        swaps=(Swap(Committee, "__init__", _quorum_of_f_plus_1),),
    ),
    mutant(
        "X4",  # breaks SIM-6; caught by "certificates"
        "simplex",
        "votes for different blocks of an iteration are added together",
        source="Chan & Pass 2023, section 2: a notarization is for one block",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(voting, "signatures_for", _any_signatures),),
    ),
    mutant(
        "X5",  # breaks SIM-6; caught by "certificates"
        "simplex",
        "votes for the dummy blocks of different iterations are added together",
        source="Chan & Pass 2023, section 2: votes are for an iteration",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(Voting, "on_vote", _on_vote_of_any_iteration),),
    ),
    mutant(
        "X6",  # breaks SIM-12; caught by "view-base"
        "simplex",
        "the notarizations of a proposal's parent and skipped iterations are not checked",
        source="Chan & Pass 2023, section 2: the parent chain is notarized",
        invariants=SAFETY,
        swaps=(Swap(Voting, "extends_notarized", _extends_anything),),
    ),
    mutant(
        "X7",  # breaks SIM-12; caught by "view-base"
        "simplex",
        "a proposal may skip iterations whose dummy blocks are not notarized",
        source="Chan & Pass 2023, section 2: a notarized chain has a block, dummy or not, for every iteration",
        invariants=SAFETY,
        swaps=(Swap(Voting, "extends_notarized", _parent_notarized_only),),
    ),
    mutant(
        "X8",  # breaks SIM-10 and SIM-11; caught by "equivocation"
        "simplex",
        "a leader's second proposal is voted for too",
        source="Chan & Pass 2023, section 2: the first proposal seen",
        invariants=SAFETY,
        swaps=(Swap(Voting, "on_proposal", _take_second_proposal),),
    ),
    mutant(
        "X9",  # breaks SIM-40; caught by "equivocation"
        "simplex",
        "a replica restarts without its consensus state",
        source="onflow/flow-go #105 (a node that lost its state proposed twice)",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(SimplexEngine, "handle", _handle_without_records),),
    ),
    mutant(
        "X10",  # breaks SIM-43; caught by "equivocation"
        "simplex",
        "amnesia: a restarted replica forgets what it has voted for in its iteration",
        source="CometBFT evidence specification (amnesia)",
        invariants=SAFETY,
        swaps=(Swap(Recovery, "restore", _restore_without_promises),),
    ),
)
