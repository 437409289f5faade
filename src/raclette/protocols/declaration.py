"""The declaration in which a protocol states what other packages need to know about it.

The node, the simulator and the *explorer* (a chain's web interface) must work with any protocol, including a user's.
So they never compare protocol names, but read the `DECLARATION` that its module exports. Every field has a default:

    DECLARATION = Declaration(fixed_committee=True, claim=less_than_a_third("Castro and Liskov 1999"))

- A *liar* is a Byzantine node, and a *claim* (`FaultTolerance`) a protocol's statement of how many it tolerates.
- A *seat* is a unit of voting weight. An *enrolled* node (`Member`) is registered to vote with an account's stake.
- A *scenario* describes a simulated run. The *exam* is a protocol's conformance test.
- An *election* is a vote among several candidate blocks of one height.
- `hybrid` is the protocol in which mining chooses committees, each of which runs a BFT protocol for one *day*.

In callbacks, `parameters` are the protocol's settings in genesis. `consensus_state` (or `state`) is the result of
`status()` of its *engine*, the state machine that runs the protocol in a node. `members` are the enrolled nodes.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple

from raclette.chain.header import Header
from raclette.chain.validator_registry import Member
from raclette.engine.contract import ChainView, Draft
from raclette.primitives.signing import NODE_ID_BYTES

if TYPE_CHECKING:  # a validator with a fixed committee does not load it
    from raclette.protocols.committee_reports import Draw, History, Rotation

# Protocol parameters, or an engine's status, by name.
Values = Mapping[str, Any]
# The type of `FaultTolerance.check`, whose arguments are described there.
Check = Callable[[Collection[int], int, Sequence[int], Values], str]


class FaultTolerance(NamedTuple):
    """The Byzantine faults that a protocol claims to tolerate.

    `text` states the claim and its source. `check(liars, voters, power, parameters)` returns "" if a scenario is within
    the claim, and otherwise a message that says how it exceeds it. Nodes are numbered from 0:

    - `liars`: the numbers of the Byzantine nodes.
    - `voters`: a count; nodes 0 to `voters - 1` take part in consensus, and the others only follow.
    - `power`: by node number, the stake if the protocol enrols nodes, else hash power or seats. Empty means equal.
    """

    text: str
    check: Check


class ElectionRules(NamedTuple):
    """How one chain elects blocks: whether an election `is_final`, and (title, explanation) for each of its `steps`."""

    is_final: bool
    steps: Sequence[tuple[str, str]]


@dataclass(frozen=True, kw_only=True)
class Declaration:
    """Traits, fault tolerance, parameters for tools, and explorer texts of one protocol.

    Attributes:
        description: One line for lists; by default the first line of the module's docstring.
        research: No published proof covers the protocol, only the argument in its specification.
        parameter_notes: For parameters whose names mislead, the note that a simulation prints if its scenario sets one.
        seals: Blocks carry proof of work. The module's `make_engine` must accept `seal_check`, which verifies it.
        enrolls: Votes are weighted by the stake of enrolled nodes (`chain.validator_registry`).
        vote_weights: `vote_weights(parameters, members)` tells the simulator the enrolled nodes' voting weights at
            genesis, by node id. None, the default result, means that they are proportional to stake.
        enroll_delay_max: The most blocks until an enrolment takes effect. Commands assume this delay if a node does not
            report its own.
        final_by_work: There are no votes; a block is as safe as the work on top of it.
        fixed_committee: Genesis names the validators, with one vote each unless it sets `weights`.
        nests: A committee of `hybrid` can run this protocol. The comment at the field lists the requirements.
        draft: `draft(parameters, chain, parent, node_id, now_s)` plans the block after `parent`, so that the library's
            class `Blockchain` can mine on any parent. None unless mining alone makes a block valid.
        liars: `liars(n)` returns how many of n nodes may be Byzantine. With None, the protocol's subclass of
            `ProtocolParameters` decides: 0 if its author has set the class variable `bears_liars` to False (only
            crashes are tolerated), else the bound of its `faults_and_quorum`, by default fewer than a third.
        claim: If set, the simulator checks scenarios against this claim instead of the count `liars`. A claim can also
            weigh stake or hash power, and cite a source.
        lenient_check: A wider bound than `claim`. A scenario within it runs without `--beyond`, since releases up to
            0.24 accept it, and the hunt draws its liars up to it.
        exam: Parameters that make blocks come soon, one set for each run of `raclette exam`.
        explore: Parameters for `raclette lab explore`, whose runs have very few blocks and must still reach periodic
            work. For example, PBFT sets `checkpoint_interval` to 1, so that every block causes a checkpoint.
        no_timeouts: Parameters for benchmarks and experiments: no timer fires in ten minutes without faults.
        fit: `fit(nodes, chosen)` returns parameters that `raclette lab compare` adds so that one Byzantine node is
            within the claim. `chosen` are the parameters that are already set.
        leader_timeout: (name of a parameter in ms, factor): ("delta_ms", 3) says that a silent leader is replaced after
            3 * delta_ms. None means the first parameter ending in "timeout_ms" or "patience_ms", with the factor 1.
        tenure_ms: `tenure_ms(parameters, validators)` returns for how many ms a leader that keeps making blocks stays
            in office; None if it stays until it fails. The default, 0, means that the leader changes with each block.
            Commands derive from it how long faulty leaders can hold back the chain's time.
        effort: (seconds, exponent), by which `raclette lab compare` estimates its CPU time for n replicas as
            proportional to about seconds * (n / 10) ** exponent.
        explanation: A paragraph for the explorer on how blocks are decided, for readers who are new to consensus.
        signing: The explorer's caption of the table of signatures.
        proposer: `proposer(header, known)` returns the id of the node that made a block, or b"". `known` are candidate
            ids, for headers that hold only a prefix.
        election: `election(chain_id, header, certificate)` decodes a block's stored votes, its `certificate`, into the
            voters' ids by candidate's hash. The field is None if the protocol has no elections.
        election_weights: `election_weights(consensus_state, members)` tells RPC and the explorer the weights by node id
            in one block's election; `members` are those at its parent. {} means that the weights are unknown. Like
            `vote_weights`, this only reports what the engine does, and has no effect on consensus.
        election_rules: `election_rules(consensus_state)` describes this chain's elections; None if there are none.
        draw: Set if each block's committee is drawn by stake. `draw(history, header)` returns that of `header`, or of
            the next block if `header` is None. `history` reads the node's chain (`protocols.committee_reports`).
        rotation: `rotation(history)` returns the latest committees, where mining chooses them.
        day: `day(header)` returns the number of the block's day under `hybrid`; by default always 0.
        votes_needed: `votes_needed(consensus_state, header)` returns the quorum for that block, or 0 if unknown, as
            after a change of voters. The default returns the engine's present quorum.
        all_propose: A block needs proposals from a quorum, not from one leader. This matters when the application needs
            a block at a set time, as to close a poll. Nodes normally allow for a leader's slow clock before they try to
            replace that leader; with this flag they allow no such delay (`node.consensus.idle`).
        leaders_decide: Only leaders get the deciding votes, so other validators depend on a leader's announcement of
            each final block. The node then does not let gossip peers opt out of the blocks that it publishes itself.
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
    # Only a built-in protocol can nest (see `engine.nesting`). It must provide:
    # - the parameter `weights`: each validator's seats;
    # - the parameter `alternate`: a validator with several seats does not take its turns as leader in a row;
    # - the parameter `clock_drift_s`: how far a block's time may be ahead of the local clock;
    # - a `leader_timeout` that names a parameter `X_ms`, and a parameter `X_cap_ms` that caps that timeout's growth;
    # - `READER` in its module `promise_reader`, with which the node checks outgoing votes against the stored ones.
    nests: bool = False
    draft: Callable[[Values, ChainView, Header, bytes, int], Draft] | None = None

    liars: Callable[[int], int] | None = None
    claim: FaultTolerance | None = None
    lenient_check: Check | None = None

    # Settings for tools. `lab explore` is the model checker, and `lab compare` simulates protocols side by side.
    exam: Sequence[Values] = field(default_factory=lambda: [{}])
    explore: Values = field(default_factory=dict)
    no_timeouts: Values = field(default_factory=dict)
    fit: Callable[[int, Values], Values] = lambda nodes, chosen: {}
    leader_timeout: tuple[str, int] | None = None
    tenure_ms: Callable[[Values, int], int | None] = lambda parameters, validators: 0
    effort: tuple[float, int] = (1.0, 2)

    # Texts and functions with which the explorer and commands show who proposed and signed a block.
    explanation: str = ""
    signing: str = "A block is final when a quorum has signed it; nodes do not wait for more signatures."
    proposer: Callable[[Header, Sequence[bytes]], bytes] = lambda header, known: b""
    election: Callable[[int, Header, bytes], dict[bytes, list[bytes]]] | None = None
    election_weights: Callable[[Values, Sequence[Member]], Mapping[bytes, int]] = lambda state, members: {}
    election_rules: Callable[[Values], ElectionRules | None] = lambda state: None
    draw: Callable[[History, Header | None], Draw | None] | None = None
    rotation: Callable[[History], Rotation] | None = None
    day: Callable[[Header], int] = lambda header: 0
    votes_needed: Callable[[Values, Header], int] = lambda state, header: state.get("quorum", 0)

    # Traits that change how the node asks for blocks and announces them.
    all_propose: bool = False
    leaders_decide: bool = False


def check_third(liars: Collection[int], voters: int, power: Sequence[int], parameters: Values) -> str:
    """Return an error text unless fewer than a third of the validators are Byzantine, regardless of `power`."""
    # A scenario may give `validators` as a count: only that many nodes, the first ones, are then validators.
    validators = parameters.get("validators")
    voters = validators if isinstance(validators, int) else voters
    tolerated = (voters - 1) // 3
    faulty = sum(1 for node in liars if node < voters)
    return f"{faulty} of {voters} replicas are Byzantine; at most f = {tolerated} may be" if faulty > tolerated else ""


def less_than_a_third(source: str) -> FaultTolerance:
    """Return the usual claim of BFT protocols, citing `source`."""
    return FaultTolerance(f"f = floor((n - 1) / 3) of n replicas ({source})", check_third)


def at_most_one_in(parts: int, nodes: str, bound: str, condition: str) -> FaultTolerance:
    """Return the claim that up to 1 / `parts` of the voting power may be Byzantine.

    The other arguments are phrases for messages: `nodes` names the voters ("holders"), `bound` the fraction ("a sixth
    of the stake"), and `condition` qualifies the claim.
    """

    def check(liars: Collection[int], voters: int, power: Sequence[int], parameters: Values) -> str:
        powers = power[:voters] or (1,) * voters
        faulty = [powers[node] for node in liars if node < len(powers)]
        if parts * sum(faulty) <= sum(powers):
            return ""
        share_text = f", with {100 * sum(faulty) / sum(powers):.4g}% of the votes" if len(set(powers)) > 1 else ""
        return f"{len(faulty)} of {voters} {nodes} are Byzantine{share_text}; the protocol tolerates at most {bound}"

    return FaultTolerance(f"{bound}, {condition}", check)


def proposer_in_extra_data(header: Header, known: Sequence[bytes]) -> bytes:
    """Return the node id with which the header's extra data begins."""
    return header.extra_data[:NODE_ID_BYTES]
