"""Display texts of films for message kinds, faults and violated properties."""

from collections.abc import Mapping
from typing import NamedTuple

from raclette.primitives.units import MICROSECOND, MILLISECOND, SECOND

_LENGTHS = ((3600 * SECOND, "h"), (60 * SECOND, "min"), (SECOND, "s"), (MILLISECOND, "ms"), (MICROSECOND, "µs"))


def moment(time: int) -> str:
    """Format a time of the run for the list of turning points."""
    minutes, seconds = divmod(time // SECOND, 60)
    if minutes >= 60:
        return f"{minutes // 60} h {minutes % 60:02} min"
    return f"{minutes} min {seconds:02} s" if minutes else f"{time / SECOND:.3g} s"


def lasting(time: int) -> str:
    """Format a duration in ns with three digits and a suitable unit."""
    size, unit = next((each for each in _LENGTHS if time >= each[0]), _LENGTHS[-1])
    return f"{time / size:.3g} {unit}"


class Role(NamedTuple):
    """The purpose of a message kind. `name` appears in the legend; colours match `sim.diagram`."""

    name: str
    colour: str


PAYMENT = Role("payment", "#a4abb8")
BLOCK = Role("new block", "#d1495b")
VOTE = Role("vote", "#2e86ab")
PROMISE = Role("promise", "#3a9d5d")
DOUBT = Role("wish for another leader", "#e08e1b")
LEADER = Role("new leader", "#b3541e")
PROOF = Role("proof that something is decided", "#1f8a8a")
HELP = Role("help for who is behind", "#9b6fb0")
OTHER = Role("other message", "#6c757d")
ROLES = (PAYMENT, BLOCK, VOTE, PROMISE, DOUBT, LEADER, PROOF, HELP, OTHER)


class Kind(NamedTuple):
    """A message kind. `tells` completes the sentence "Node 2 …" and may use {block}; empty means not narrated."""

    role: Role
    tells: str = ""


# Housekeeping messages, which films omit.
NOISE = frozenset(
    {"status", "ihave", "graft", "prune", "inquiry", "snail-question", "unproven", "question"}
    | {"standing", "standpoint", "want"}
)

KINDS: Mapping[str, Kind] = {
    "transactions": Kind(PAYMENT),
    "fruit": Kind(PAYMENT),
    "block": Kind(BLOCK),
    "snail-block": Kind(BLOCK, "finds a block of the slow chain, which elects who decides"),
    "pre-prepare": Kind(BLOCK, "leads, and proposes {block}"),
    "proposal": Kind(BLOCK, "leads, and proposes {block}"),
    "candidate": Kind(BLOCK, "offers {block} for election"),
    "again": Kind(BLOCK, "leads, has nothing new, and asks for the second vote that makes the last block final"),
    "vertex": Kind(BLOCK, "proposes payments, and says what it has seen of the others"),
    "prepare": Kind(VOTE, "has checked {block} and votes for it"),
    "vote": Kind(VOTE, "has checked {block} and votes for it"),
    "commit": Kind(PROMISE, "has seen enough votes for {block} and promises to stand by it"),
    "finalize": Kind(PROMISE, "has seen enough votes for {block} and promises to stand by it"),
    "seal": Kind(PROMISE, "has come to {block}, and signs it"),
    "view-change": Kind(DOUBT, "has waited too long and wants another leader"),
    "dummy": Kind(DOUBT, "has waited too long and votes to skip this leader"),
    "timeout": Kind(DOUBT, "has waited too long and wants the next round"),
    "complaint": Kind(DOUBT, "complains that nothing is decided any more"),
    "new-view": Kind(LEADER, "is the new leader: enough others have asked for one"),
    "committed": Kind(PROOF),
    "finalized": Kind(PROOF),
    "settled": Kind(PROOF),
    "notarization": Kind(PROOF),
    "elected": Kind(PROOF),
    "logged": Kind(PROOF),
    "checkpoint": Kind(PROOF),
    "get-headers": Kind(HELP, "asks for blocks that it has missed"),
    "headers": Kind(HELP),
    "get-bodies": Kind(HELP),
    "bodies": Kind(HELP),
    "get-block-transactions": Kind(HELP),
    "block-transactions": Kind(HELP),
}


def kind_of(name: str) -> Kind:
    """Return the role and text of a message kind."""
    return KINDS.get(name, Kind(OTHER))


# Narrated log entries, each with the text after "Node 2". Empty ones are worded in `telling`.
TROUBLES: Mapping[str, str] = {
    "crash": "loses power",
    "failed": "stops, for it cannot write to its disk",
    "restart": "is back, with what its disk has kept",
    "pause": "stands still",
    "resume": "goes on",
    "partition": "",
    "heal": "",
    "clock": "has a clock that goes wrong",
    "slow-disk": "has a slow disk",
    "full-disk": "has a full disk",
    "room-on-disk": "has room on its disk again",
    "slow-processor": "is busy with something else",
    "drop": "",
    "evidence": "",
}

# Each checker's violation in plain words.
PROPERTIES: Mapping[str, str] = {
    "agreement": "Two honest nodes have decided on different blocks in one place",
    "finality-kept": "A block was given up that was final",
    "finality": "A block was given up that was final",
    "common-prefix": "Blocks were taken back that lay so deep that everybody relied on them",
    "chain-quality": "Too few blocks are of honest miners",
    "chain-growth": "The chain grows too slowly",
    "liveness": "The network does not get on",
    "progress": "No payment gets through",
    "validity": "A block breaks the rules of the ledger",
    "exactly-once": "A payment was carried out twice, or not at all",
    "supply": "Money has appeared or vanished",
    "fair-share": "Cheating pays: the attacker has more of the chain than of the hash power",
    "double-spend": "A payment was taken back",
    "fair-order": "Who orders the blocks earns by it",
    "market": "A market has lost money, or made some",
    "outcomes": "A contract did something else than it should",
    "one-verdict": "Honest nodes judge one transaction differently",
    "one-vote": "Somebody has voted twice, or a vote was not counted",
    "idle-blocks": "Blocks do not come as often as they should",
    "difficulty": "Blocks were too easy to find",
    "timestamps": "A block has a time that it must not have",
    "fork-choice": "An honest node did not take the branch with most work",
    "work-done": "A block came without the work that it needs",
    "bounded-views": "The nodes run through more leaders than they may",
    "evidence": "Proof of a lie was lost",
    "accountability": "Nobody can be blamed for a fork",
    "true-signatures": "A node believes a false signature",
    "no-honest-ban": "Honest nodes shut out an honest one",
    "no-false-accusation": "An honest node was accused",
    "certificates": "Something was decided by too few votes",
    "view-quorum": "A leader took over although too few had asked for one",
    "invariants": "An honest node broke a rule of its protocol",
    "new-views": "A leader took over although too few had asked for one",
    "leaders": "Somebody led whose turn it was not",
    "patience": "A node waits longer, or less long, for a leader than it should",
    "rules": "A rule decides otherwise at its border than its words say",
    "view-base": "A new leader left out what had been decided before",
    "equivocation": "An honest node said two different things",
    "left-behind": "An honest node was left behind for good",
    "livelock": "The nodes talk without end, and decide nothing",
    "memory": "A node keeps more than it may",
    "ledger-genesis": "A ledger begins as it must not, or does not begin",
    "ledger-form": "A ledger reads a transaction in another way than its rules have it",
    "ledger-admission": "A ledger lets in what it must refuse, or refuses what it must let in",
    "ledger-execution": "A block does something else with a transaction than the rules of its ledger",
    "ledger-state": "Accounts hold something else than the rules of their ledger give them",
    "ledger-pool": "A transaction waits that should not, or does not wait though it should",
    "ledger-terms": "A block costs something else than the one before it decides",
    "gossip": "A node did not get what its neighbours have",
    "exception": "The program itself failed",
}


def what_broke(checker: str) -> str:
    """Describe a checker's violation in a few words."""
    return PROPERTIES.get(checker) or f"The property {checker} does not hold"
