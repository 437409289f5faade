"""The declaration in which a protocol states what other packages need to know about it.

A protocol's module exports one as `DECLARATION`. Every field has a default. Other packages read these fields and do not
compare protocol names.

Terms:

- A *liar* is a Byzantine node, and a *claim* a protocol's statement of how many it tolerates.
- A *seat* is a unit of voting weight. An *enrolled* node (`Member`) is registered to vote with an account's stake.
- A *scenario* describes a simulated run. The *exam* is a protocol's conformance test.
- The *explorer* is the web interface of a chain. It passes the engine's status as `consensus_state`.
- `hybrid` is the protocol in which mining elects committees, each of which runs a BFT protocol for one *day*.
- `Pending` is the event that asks an engine for a block; a *patient* one says not to suspect the leader yet.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple, TypeAlias

from raclette.chain.header import Header
from raclette.chain.validator_registry import Member
from raclette.engine.contract import ChainView, Draft
from raclette.primitives.signing import NODE_ID_BYTES

if TYPE_CHECKING:  # a validator with a fixed committee does not load it
    from raclette.protocols.committee_reports import Draw, History, Rotation

# Protocol parameters, or an engine's status, by name.
Values: TypeAlias = Mapping[str, Any]
# The type of `FaultTolerance.check`, whose arguments are described there.
Check: TypeAlias = Callable[[Collection[int], int, Sequence[int], Values], str]


class FaultTolerance(NamedTuple):
    """The Byzantine faults that a protocol claims to tolerate.

    `text` states the claim and its source. `check(liars, voters, power, parameters)` says how the Byzantine nodes with
    the numbers `liars` exceed it, or returns "". Nodes below `voters` take part in consensus; `power` is the relative
    voting power of each node: its stake if the protocol enrols nodes, else its hash power or seats (equal if empty).
    """

    text: str
    check: Check


# The former name, which users' protocols may import.
Claim = FaultTolerance


class ElectionRules(NamedTuple):
    """How one chain elects blocks: whether an election `is_final`, and (title, explanation) for each of its `steps`."""

    is_final: bool
    steps: Sequence[tuple[str, str]]


@dataclass(frozen=True, kw_only=True)
class Declaration:
    """Traits, fault tolerance, parameters for tools, and explorer texts of one protocol.

    Attributes:
        description: One line for lists; by default the first line of the module's docstring.
        research: It implements a research design: no published proof covers it, only the argument of its specification.
        parameter_notes: For parameters whose names mislead, the note that a simulation prints if its scenario sets one.
        seals: Blocks carry proof of work; `make_engine` accepts `seal_check`.
        enrolls: Votes are weighted by the stake of enrolled nodes (`chain.validator_registry`).
        vote_weights: `vote_weights(parameters, members)` returns the enrolled nodes' weights by node id, or None if
            they are proportional to stake.
        enroll_delay_max: The most blocks after which an enrolment takes effect.
        final_by_work: There are no votes; a block is as safe as the work on top of it.
        fixed_committee: Genesis names the validators, with one vote each unless it sets `weights`.
        nests: A committee of `hybrid` can run it (`engine.nesting`); for built-in protocols only. It has the parameters
            `weights`, `alternate` and `clock_drift_s`, a cap beside its `leader_timeout`, and a module
            `promise_reader` with `READER`.
        draft: `draft(parameters, chain, parent, node_id, now_s)` plans the block after `parent`, where blocks need
            only a nonce; `Blockchain` then lets a program mine on any block.
        liars: `liars(n)` returns how many of n nodes may be Byzantine. By default fewer than a third, or none if the
            parameters say `bears_liars = False`.
        claim: A bound that scenarios check instead of `liars`, for claims about stake or hash power or with a source.
        exam: Parameters that make blocks come soon, one set for each run of `raclette exam`.
        explore: Parameters for `raclette lab explore`: logs and windows so short that two blocks move them.
        no_timeouts: Parameters for benchmarks and experiments: no timer fires in ten minutes without faults.
        fit: `fit(nodes, chosen)` returns parameters that `raclette lab compare` adds so that one Byzantine node is
            within the claim. `chosen` are the parameters that are already set.
        leader_timeout: A parameter in ms, and the multiple of it after which a silent leader is replaced. By default
            the first parameter whose name ends in "timeout_ms" or "patience_ms".
        effort: CPU seconds of `raclette lab compare` for ten replicas, and the power of their number by which they
            grow.
        explanation: A paragraph for the explorer on how blocks are decided, for readers who are new to consensus.
        signing: The explorer's caption of the table of signatures.
        proposer: `proposer(header, known)` returns the id of the node that made a block, or b"". `known` are candidate
            ids, for headers that hold only a prefix.
        election: `election(chain_id, header, certificate)` returns voters by block hash, where several blocks of one
            height get votes.
        election_weights: `election_weights(consensus_state, members)` returns the weights by node id in such an
            election, from the enrolled nodes at the parent.
        election_rules: `election_rules(consensus_state)` describes such elections under the chain's parameters.
        draw: `draw(history, header)` returns a block's committee (the next one's for None), where stake draws one for
            each block. `history` is a view of the node's chain (`protocols.committee_reports`).
        rotation: `rotation(history)` returns the latest committees, where mining elects them.
        day: The number of the committee that ordered a block, where committees take turns; else 0.
        votes_needed: `votes_needed(consensus_state, header)` returns the votes that decide, or 0 if the current voters
            are not those of that block.
        all_propose: A block needs proposals of a quorum, which a patient `Pending` does not start. Nodes then ask for
            the empty block that is due at a ledger's deadline without waiting for a leader (`node.consensus.idle`).
        leaders_decide: Only leaders get the deciding votes, so the other validators need their announcement of a block.
    """

    description: str = ""
    research: bool = False
    parameter_notes: Mapping[str, str] = field(default_factory=dict)
    seals: bool = False
    enrolls: bool = False
    vote_weights: Callable[[Values, Sequence[Member]], Mapping[bytes, int] | None] = lambda parameters, members: None
    enroll_delay_max: int = 0
    final_by_work: bool = False
    fixed_committee: bool = False
    nests: bool = False
    draft: Callable[[Values, ChainView, Header, bytes, int], Draft] | None = None

    liars: Callable[[int], int] | None = None
    claim: FaultTolerance | None = None

    # Settings for tools. `lab explore` is the model checker, and `lab compare` simulates protocols side by side.
    exam: Sequence[Values] = field(default_factory=lambda: [{}])
    explore: Values = field(default_factory=dict)
    no_timeouts: Values = field(default_factory=dict)
    fit: Callable[[int, Values], Values] = lambda nodes, chosen: {}
    leader_timeout: tuple[str, int] | None = None
    effort: tuple[float, int] = (1.0, 2)

    # Texts and functions with which the explorer and commands show who proposed and signed a block.
    explanation: str = ""
    signing: str = "A block is final when a quorum has signed it; nodes do not wait for more signatures."
    proposer: Callable[[Header, Sequence[bytes]], bytes] = lambda header, known: b""
    election: Callable[[int, Header, bytes], dict[bytes, list[bytes]]] | None = None
    election_weights: Callable[[Values, Sequence[Member]], Mapping[bytes, int]] = lambda state, members: {}
    election_rules: Callable[[Values], ElectionRules | None] = lambda state: None
    draw: "Callable[[History, Header | None], Draw | None] | None" = None
    rotation: "Callable[[History], Rotation] | None" = None
    day: Callable[[Header], int] = lambda header: 0
    votes_needed: Callable[[Values, Header], int] = lambda state, header: state.get("quorum", 0)

    all_propose: bool = False
    leaders_decide: bool = False


def check_third(liars: Collection[int], voters: int, power: Sequence[int], parameters: Values) -> str:
    """Return an error text unless fewer than a third of the validators are Byzantine; see `FaultTolerance.check`."""
    # A scenario may give `validators` as a count: only that many nodes, the first ones, are then validators.
    validators = parameters.get("validators")
    voters = validators if isinstance(validators, int) else voters
    faults = (voters - 1) // 3
    faulty = sum(1 for node in liars if node < voters)
    return f"{faulty} of {voters} replicas are Byzantine; at most f = {faults} may be" if faulty > faults else ""


def less_than_a_third(source: str) -> FaultTolerance:
    """Return the usual claim of BFT protocols, citing `source`."""
    return FaultTolerance(f"f = floor((n - 1) / 3) of n replicas ({source})", check_third)


def at_most_one_in(parts: int, nodes: str, bound: str, condition: str) -> FaultTolerance:
    """Return the claim that 1 / `parts` of the voting power may be Byzantine.

    The other arguments are phrases for messages: `nodes` names the voters ("holders"), `bound` the fraction ("a sixth
    of the stake"), and `condition` qualifies the claim.
    """

    def check(liars: Collection[int], voters: int, power: Sequence[int], parameters: Values) -> str:
        amounts = power[:voters] or (1,) * voters
        faulty = [amounts[node] for node in liars if node < len(amounts)]
        if parts * sum(faulty) <= sum(amounts):
            return ""
        held = f", with {100 * sum(faulty) / sum(amounts):.4g}% of the votes" if len(set(amounts)) > 1 else ""
        return f"{len(faulty)} of {voters} {nodes} are Byzantine{held}; the protocol tolerates at most {bound}"

    return FaultTolerance(f"{bound}, {condition}", check)


def proposer_in_extra_data(header: Header, known: Sequence[bytes]) -> bytes:
    """Return the node id with which the header's extra data begins."""
    return header.extra_data[:NODE_ID_BYTES]
