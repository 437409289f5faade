"""Health rules of a node, one per health state, most severe first. `conditions.py` evaluates them.

Start at `RULES`, at the end. A rule's function gets the present `facts` and their history `past`, and returns a
description of the problem, or None. A `_help_*` function returns specific advice, or None for the rule's default.
`past.stands` means that the problem is already being reported, so a looser threshold applies. `past.then` are the facts
of MEMORY ago if `past.is_long`, else the oldest. `past.was_level` means that the node has been in sync since its start.

- A *seat* is a unit of voting weight. A *silent* validator is connected, but reports that it does not sign.
- A *term* is the period of one validator set, and its *border* is its last block, which proves the next set. In a
  *reset*, the operators impose the next set by a file, without a vote.
- A *renewal* is the validators' decision that lets a node sign again after it has lost its stored votes. Such a node
  shows a code for it, `facts.code`.
- A *twin* is another process with this node's key. The *tracker* is the server that lists peers' addresses.
"""

from raclette.node.health.conditions import LEVEL_BLOCKS, MEMORY, FactHistory, Facts, Rule
from raclette.primitives.errors import GIVE_UP_DATABASE, StoreDamaged
from raclette.primitives.units import HOUR, MEBIBYTE, MINUTE, SECOND

# Lag in blocks that is reported; fewer are still in transit.
BEHIND_BLOCKS = 10
# Free space is low below DISK_LOW_BYTES (days of blocks plus room for compaction), or on a small disk below its size
# divided by DISK_LOW_PART.
DISK_LOW_BYTES = 1024 * MEBIBYTE
DISK_LOW_PART = 5
# A disk sync (fsync) that takes this long hangs: a slow disk under load needs a few seconds.
SYNC_HANGS = 10 * SECOND
# The node is slow if its event loop stalled for this long within MEMORY, which delays votes and answers noticeably.
SLOW = MEMORY // 10
# A validator is reported once this many evaluations have seen new final blocks but no vote of it. A single vote may
# just be late.
UNVOTED = 10
# A validator that abandoned a leader that the others keep (after a partition or suspension) is on standby until one of
# them fails. That is harmless unless it lasts this long.
STANDBY = 1 * HOUR
# The clock offset that is reported: a third of what most chains tolerate (`clock_drift_s`), and far above the error of
# a measurement over a busy network.
CLOCK_OFF = 5 * SECOND
# How far the head's timestamp may be in the future before it is reported. Genesis may allow miners two hours.
HEAD_LEAD, MINED_HEAD_LEAD = 5 * MINUTE, 3 * HOUR
# How long a changed key without a vote is reported: the change may be deliberate.
NEW_KEY_SHOWN = 10 * MINUTE
# The time that a peer may need for a restart. Problems that a restart explains are reported only after it.
RESTART = 10 * SECOND
# Time that any due block may take: enough to replace several leaders. Slow protocols add `Facts.patience`.
STALL = 30 * SECOND
# Most nodes listed in one line, and the digits of an id shown in place of a name.
NAMED_MAX = 5
ID_DIGITS = 16
# The transport's reasons for an incompatible peer.
_OTHER_CHAIN = ("wrong-genesis", "wrong-chain")
_OTHER_VERSION = ("wrong-version",)
_FORK_MANUAL = "`raclette docs troubleshooting#nodes-have-different-final-blocks`"
_RESET_MANUAL = "`raclette docs troubleshooting#a-reset-is-half-done`"
_START_VALIDATORS = (
    "Start the validators (or miners, where these elect) that are down, and see that they reach each other and that "
    "their clocks agree."
)
_MOVED = "If the node has moved to another folder or machine, stop this copy and disable its service instead."
# Reasons for which a reachable tracker refuses a node.
TRACKER_REFUSALS = ("name-taken", "tracker-full", "stale")
_WAIT_FOR_LINKS = "Wait until the transfers end. If they never do, send less data, or give the nodes faster links."


def _damaged(facts: Facts, past: FactHistory) -> str | None:
    return facts.damage or None


def _failed(facts: Facts, past: FactHistory) -> str | None:
    return facts.failure or None


def _disk_hung(facts: Facts, past: FactHistory) -> str | None:
    if facts.sync_age < SYNC_HANGS:
        return None
    return (
        f"the disk of {facts.data_folder or 'the database'} has not completed a sync for {facts.sync_age // SECOND:,} "
        "s, so the node sends no vote and takes no new transaction"
    )


def _replaced(facts: Facts, past: FactHistory) -> str | None:
    if not facts.is_replaced:
        return None
    return "a renewal has given its seat to another database, so it does not sign and has left the network"


def _twin(facts: Facts, past: FactHistory) -> str | None:
    # `twins` counts a twin's connections to this node. `twin_witnesses` are the peers that say they have met one.
    recent_twins = facts.twins - (past.then.twins if past.is_long else 0)
    is_reported = _are_credible(facts, facts.twin_witnesses)
    return "another process uses this node's key" if recent_twins or is_reported else None


def _are_credible(facts: Facts, peers: frozenset[bytes]) -> bool:
    """Return whether to believe what these `peers` report. There must be at least two.

    They need more seats than may be Byzantine, or more than the other linked validators have. Peers without a seat add
    no weight, since keys cost nothing to create. On a chain without seats they must be most of the peers.
    """
    total = sum(facts.seats.values())
    seats, others = (sum(facts.seats.get(peer, 0) for peer in group) for group in (peers, facts.linked - peers))
    return len(peers) > 1 and (seats > min((total - 1) // 3, others) if total else 2 * len(peers) > facts.peers)


def _cloned_validator(facts: Facts, past: FactHistory) -> str | None:
    cloned = tuple(voter for voter in facts.voters if voter in facts.cloned) if facts.cloned else ()
    return f"two processes use the key of validator {_named(facts, cloned)}" if cloned else None


def _upgrade_needed(facts: Facts, past: FactHistory) -> str | None:
    # `stopped` says why this release cannot follow the current term.
    return facts.stopped or None


def _reset_missing(facts: Facts, past: FactHistory) -> str | None:
    """Report peers in a later term while no block arrives: a certified border would have come with the next blocks."""
    is_stuck = past.is_long and (facts.term, facts.final) == (past.then.term, past.then.final)
    if facts.stopped or not is_stuck or not all(_are_credible(each, each.peers_ahead) for each in (past.then, facts)):
        return None
    ahead = _count(len(facts.peers_ahead), "peer")
    return f"{ahead} appear to be past term {facts.term}, and have shown no border: the validators were probably reset"


def _help_reset(facts: Facts) -> str | None:
    """Return the advice for a node whose reset has not led to a block: the other nodes may lack it, or its block."""
    if (reset := facts.reset) is None:
        return None
    if reset.lacks_earlier:
        return f"Stop it, and apply the earlier reset with `raclette validators reset --file`: {_RESET_MANUAL}."
    if reset.refusal:
        return (
            f"It signs nothing, and will not start again. If the other nodes lack data/resets/term-{reset.term}.json, "
            f"delete that file here and restart this node; otherwise see {_RESET_MANUAL}."
        )
    if reset.is_reached:
        return (
            f"Term {reset.term} began with a reset, and has no block here yet. If that lasts, compare the term on all "
            f"nodes, since each needs the reset's file: {_RESET_MANUAL}."
        )
    return (
        f"It signs nothing until it has fetched block {reset.block:,} of its reset to term {reset.term}. See that a "
        f"node with that block runs; if none has it, see {_RESET_MANUAL}."
    )


def _needs_peers(facts: Facts) -> bool:
    """Return whether the node depends on peers; a sole validator does not."""
    is_sole_validator = facts.wants_vote and facts.has_vote and len(facts.voters) == 1
    return facts.peers_expected > 0 and not is_sole_validator and not facts.is_replaced


def _is_alone(facts: Facts) -> bool:
    return not facts.peers and _needs_peers(facts)


def _differs(facts: Facts, reasons: tuple[str, ...]) -> str | None:
    """Return the text of a failed connection if the node is isolated for one of these reasons; else None."""
    matches = [refusal for refusal in facts.refusals if any(reason in refusal for reason in reasons)]
    return (matches[0].partition(": ")[2] or matches[0]) if matches and _is_alone(facts) else None


def _wrong_genesis(facts: Facts, past: FactHistory) -> str | None:
    return _differs(facts, _OTHER_CHAIN)


def _other_version(facts: Facts, past: FactHistory) -> str | None:
    return _differs(facts, _OTHER_VERSION)


def _cut_off(facts: Facts, past: FactHistory) -> str | None:
    """Report a non-validator that has no link to a validator, and has lacked a due block for `past.overdue` ns.

    Such a node cannot tell whether the chain has halted or its peers are cut off.
    """
    if not facts.voters or facts.has_seat or facts.linked or past.overdue < RESTART:
        return None
    if any(names_cause(facts, past) for names_cause in (_too_far_behind, _upgrade_needed, _untrusted)):
        return None
    return f"no link to a validator, and block {facts.height + 1:,} is overdue by {past.overdue // SECOND} s"


def _isolated(facts: Facts, past: FactHistory) -> str | None:
    if not _is_alone(facts):
        return _cut_off(facts, past)
    if _differs(facts, _OTHER_CHAIN + _OTHER_VERSION):
        return None
    return _no_link(facts)


def _no_link(facts: Facts) -> str:
    why = f": {'; '.join(facts.refusals)}" if facts.refusals else ""
    # `unreached` describes the peers that the tracker lists: `listed` is their number, and `some` names a few.
    if (unreached := facts.unreached) is not None:
        more = ", …" if unreached.listed > len(unreached.some) else ""
        why += f"; the tracker lists {', '.join(unreached.some)}{more}"
    return f"no link to any of {_count(facts.peers_expected, 'peer')}{why}"


def _help_link(facts: Facts) -> str | None:
    """Return the advice for a node that lacks a permission, or that reaches its tracker but none of the peers."""
    if any("not-permitted" in refusal for refusal in facts.refusals):
        return "Ask for the permission that the reason names (raclette docs permissions); the node keeps dialling."
    if (unreached := facts.unreached) is None or any("banned" in refusal for refusal in facts.refusals):
        return None
    advice = (
        "If they still run, firewalls or NAT block both directions. Start a peer on the tracker's machine, or let TCP "
        f"port {unreached.port} through this machine's firewall."
    )
    if not unreached.announced:
        return advice
    return (
        f"This peer is set to the address {unreached.announced}, but reaches the tracker from {unreached.actual}: "
        f"check `advertise` and `listen` in node.toml, or the program's `host`. {advice}"
    )


def explain_isolation(facts: Facts) -> str:
    """Return cause and remedy for a node that reaches none of its tracker's peers, without a rule's delay; or ""."""
    return f"This peer has {_no_link(facts)}. {_help_link(facts) or ''}".rstrip() if facts.unreached else ""


def _lost_record(facts: Facts, past: FactHistory) -> str | None:
    return "its database lacks the votes that its key may have cast, so it does not sign" if facts.code else None


def _help_renew(facts: Facts) -> str | None:
    """Return the advice for a lost voting record where the seat needs a renewal or a reset."""
    if facts.role == "newcomer":
        return (
            f"Its key has no seat in term {facts.term}, and votes of earlier terms no longer count. If the validators "
            "are in that term too, and no other machine runs this key, stop it, run `raclette db sign-again data`, "
            "and start it."
        )
    if facts.can_renew:
        return (
            f"A quorum of the validators runs `raclette validators renew {facts.code} --config node.toml`. "
            "If no quorum has kept its database, see `raclette docs backup-and-upgrade#restore-all-nodes`."
        )
    if facts.term is None or len(facts.voters) == 1 or facts.reset is not None:
        return None
    return (
        "Too few validators sign for a renewal. Let it catch up, stop all nodes, give them one reset (`raclette "
        "validators reset`), and run `raclette db sign-again data` here: "
        f"`raclette docs backup-and-upgrade#give-a-validator-its-vote-back`. {_MOVED}"
    )


def _no_stake(facts: Facts, past: FactHistory) -> str | None:
    return "a block has left no enrolled account with a stake, so no node can vote" if facts.lacks_stake else None


def _no_quorum(facts: Facts, past: FactHistory) -> str | None:
    if facts.lacks_stake:
        return None
    # `reach` counts the seats of the signing validators that this node can reach. An isolated node cannot know the
    # state of the others, so it does not begin to report this.
    if facts.reach < facts.quorum and (past.stands or not _is_alone(facts)):
        itself = "this node (does not sign)" if facts.has_seat and not facts.has_vote else ""
        missing = ", ".join(filter(None, (itself, _named(facts, facts.silent + facts.unlinked))))
        return f"{facts.reach} of {facts.quorum} votes needed are within reach; missing: {missing}"
    return _stalled(facts, past)


def _stalled(facts: Facts, past: FactHistory) -> str | None:
    """Report a due block that does not come, unless this node would not see it."""
    # A `patience` of None means that a block may take any time.
    if facts.patience is None or past.overdue < STALL + facts.patience:
        return None
    if facts.stopped or facts.is_replaced or _is_alone(facts) or _lag(facts) >= BEHIND_BLOCKS:
        return None
    seconds = past.overdue // SECOND
    if facts.is_mined:
        return f"block {facts.height + 1:,} is due, and the miners have added none for {seconds:,} s"
    why = ": too few blocks are mined to elect the next committee" if facts.mines_slowly else ""
    if facts.waits:
        return f"transactions wait, and no block has become final for {seconds:,} s{why}"
    return f"an empty block is due, and no block has become final for {seconds:,} s{why}"


def _disk_low(facts: Facts, past: FactHistory) -> str | None:
    if facts.disk_free is None:
        return None
    bound = min(DISK_LOW_BYTES, facts.disk_size // DISK_LOW_PART)
    if past.stands:
        bound += bound // 10
    return f"{facts.disk_free // MEBIBYTE:,} MiB free" if facts.disk_free < bound else None


def _is_head_in_future(facts: Facts) -> bool:
    """Return whether the head is ahead of this machine's clock, and of its peers' clocks where those are later."""
    # `head_lead` is the head's timestamp minus our clock, and `clock_offset` is our clock minus the peers'.
    return facts.head_lead + min(0, facts.clock_offset or 0) > (MINED_HEAD_LEAD if facts.is_mined else HEAD_LEAD)


def _help_clock(facts: Facts) -> str | None:
    if not _is_head_in_future(facts):
        return None
    return (
        "If this machine's clock is right, the chain's time stands still until then, which breaks invitations and "
        "deadlines. Wait, or restore an earlier backup: see `raclette docs troubleshooting#the-head-is-in-the-future`."
    )


def _clock_off(facts: Facts, past: FactHistory) -> str | None:
    if _is_head_in_future(facts):
        hours, minutes = divmod(facts.head_lead // MINUTE, 60)
        return f"block {facts.height:,} is dated in the future, by {hours:,} h {minutes} min"
    offset = facts.clock_offset or 0
    if abs(offset) < (CLOCK_OFF // 2 if past.stands else CLOCK_OFF):
        return None
    return f"this machine's clock is {abs(offset) // SECOND} s {'ahead of' if offset > 0 else 'behind'} its peers'"


def _lost_blocks(facts: Facts, past: FactHistory) -> str | None:
    if facts.height >= facts.height_before:
        return None
    return f"its database ends at block {facts.height:,}, and had block {facts.height_before:,} before"


def _help_quorum(facts: Facts) -> str:
    advice, reset = _help_stall(facts) or _START_VALIDATORS, _help_reset(facts)
    return f"{reset} {advice}" if reset else advice


def _help_stall(facts: Facts) -> str | None:
    """Return the advice where starting validators does not help: some do not sign, all run, or mining is slow."""
    if facts.is_mined:
        return "Start the miners (and voters, where these elect) that are down, or give them more processor time."
    if facts.silent or (facts.has_seat and not facts.signs and not facts.unlinked):
        return "Run `raclette status` at the validators that do not sign, and start those that are down."
    if facts.has_vote and facts.reach >= facts.quorum and not (facts.unlinked or facts.mines_slowly):
        if any(peer in facts.voters for peer in facts.busy_links):
            return f"All validators are linked, but links to them are fully used. {_WAIT_FOR_LINKS}"
        return "All validators are linked: compare their `raclette status`, their clocks and their logs."
    if not facts.mines_slowly or facts.reach < facts.quorum:
        return None
    return (
        "The miners are slower than genesis expects: give them more processor time, or wait until the difficulty has "
        "fallen."
    )


def _forked(facts: Facts, past: FactHistory) -> str | None:
    # A fork `prevails` if its peers have enough voting weight for this node to count as the one that is wrong.
    if (fork := facts.fork) is not None and fork.prevails:
        return f"its final block {fork.number:,} contradicts the certified chain of {_named(facts, fork.peers)}"
    # `is_forked` applies where mining elects the committee: the mined chain contradicts a final block here.
    if not facts.is_forked:
        return None
    return f"its final block {facts.final:,} is not in the chain of the other nodes"


def _forked_peer(facts: Facts, past: FactHistory) -> str | None:
    if (fork := facts.fork) is None or fork.prevails:
        return None
    return f"another certified history, from block {fork.number:,} on, is held by {_named(facts, fork.peers)}"


def _untrusted(facts: Facts, past: FactHistory) -> str | None:
    if facts.unproven is None:
        return None
    return f"no peer has shown the headers from its block {facts.final:,} to the trusted block {facts.unproven:,}"


def _too_far_behind(facts: Facts, past: FactHistory) -> str | None:
    # `offered` is the lowest block that a peer with a longer chain still has.
    if facts.offered <= facts.height + 1 or facts.highest <= facts.height:
        return None
    return f"it needs block {facts.height + 1:,}, and its peers have pruned the blocks below {facts.offered:,}"


def _lag(facts: Facts) -> int:
    return facts.highest - facts.height


def _gap(facts: Facts, past: FactHistory) -> str | None:
    """Describe the node's lag behind its peers, if it is worth reporting."""
    if _too_far_behind(facts, past):  # waiting would not help
        return None
    if _lag(facts) <= (LEVEL_BLOCKS if past.stands else BEHIND_BLOCKS - 1):
        return _gap_at_reset(facts, past)
    return f"{_lag(facts):,} blocks behind: at {facts.height:,} of {facts.highest:,}"


def _gap_at_reset(facts: Facts, past: FactHistory) -> str | None:
    """Report a node that is stuck at its reset. Even a small lag counts then, since it may never end by itself."""
    if (reset := facts.reset) is None:
        return None
    if reset.refusal:
        return f"it cannot follow its reset: {reset.refusal}"
    if not reset.is_reached:
        return f"it lacks block {reset.block:,} of its reset"
    if past.is_long and past.then.reset == reset and _lag(past.then) > 0 and _lag(facts) > 0:
        return f"it stays at block {reset.block:,} of its reset, and its peers have block {facts.highest:,}"
    return None


def _is_newcomer(past: FactHistory) -> bool:
    """Return whether the node started with an empty chain and has not caught up. Unrelated to the role "newcomer"."""
    return past.first.height == 0 and not past.was_level


def _behind(facts: Facts, past: FactHistory) -> str | None:
    return None if _is_newcomer(past) else _gap(facts, past)


def _joining(facts: Facts, past: FactHistory) -> str | None:
    if past.was_level:
        return None
    if _needs_peers(facts) and not facts.heard:
        return "no peer has reported the chain's height yet"
    return _gap(facts, past) if _is_newcomer(past) else None


def _new_key(facts: Facts, past: FactHistory) -> str | None:
    if not facts.former_id or facts.has_vote:
        return None
    message = f"this folder belonged to node {facts.former_id.hex()[:ID_DIGITS]} and now has a different key"
    if facts.former_id in facts.voters:
        return f"{message}: that node's vote is lost with its key"
    return message if facts.now - past.first.now < NEW_KEY_SHOWN else None


def _help_replace(facts: Facts) -> str | None:
    """Return the advice for a lost key where validators change by approvals."""
    if facts.term is None or facts.former_id not in facts.voters:
        return None
    return "Restore the old node.key; if that is lost, the other validators run `raclette validators replace OLD NEW`."


def _not_voting(facts: Facts, past: FactHistory) -> str | None:
    if not facts.wants_vote:
        return None
    if not facts.has_vote:
        return f"its configuration says active = true, but its key is none of the {len(facts.voters)} that have a vote"
    # Where committees are drawn by lot, a working validator may cast no vote for many blocks.
    if facts.draws or past.unvoted < UNVOTED:
        return None
    if facts.stands_aside and facts.now - past.voted.now < STANDBY:
        return None
    why = "; it abandoned a leader that the others still follow, and votes again when they change theirs"
    return f"{facts.final - past.voted.final:,} blocks became final without its vote{why if facts.stands_aside else ''}"


def _help_enroll(facts: Facts) -> str | None:
    """Return the advice for a key without a vote, where validators or an account can give it one."""
    if not facts.has_vote and facts.term is not None:
        return "Restore a validator's node.key, or let the validators add this node; if it is new, set joined = true."
    if facts.has_vote or not facts.draws:
        return None
    return (
        "Let an account vote through it: `raclette node enroll data/node.key`, typed in the node's folder, names the "
        "block from which the vote counts. If that is done, wait for this block; if the node is only to follow, "
        "active = false."
    )


def _slow(facts: Facts, past: FactHistory) -> str | None:
    stalled = facts.stood_still - past.then.stood_still
    if stalled < (SLOW // 3 if past.stands else SLOW):
        return None
    return f"stood still for {min(stalled, MEMORY) // SECOND} of the last {MEMORY // SECOND} s"


def _slow_links(facts: Facts, past: FactHistory) -> str | None:
    problems = []
    if facts.busy_links:
        waiting = f"{facts.queued_bytes:,} bytes wait in the send queues"
        problems.append(f"the links to these peers are fully used: {_named(facts, facts.busy_links)}; {waiting}")
    if cuts := facts.cut_links - past.then.cut_links:
        problems.append(f"{_count(cuts, 'link')} cut in the last {MEMORY // SECOND} s because the peer did not read")
    return "; ".join(problems) or None


def _missing_links(facts: Facts, past: FactHistory) -> str | None:
    # A sole validator needs no peer, so it is not isolated, and an unreachable peer cannot make it unready.
    if facts.unreached is not None and not _needs_peers(facts):
        return _no_link(facts)
    # A lost quorum is reported by its own rule.
    if not facts.unlinked or (facts.reach < facts.quorum and not past.stands):
        return None
    return (
        f"no link to {len(facts.unlinked)} of {len(facts.voters) - 1} others that vote: {_named(facts, facts.unlinked)}"
    )


def _silent_validator(facts: Facts, past: FactHistory) -> str | None:
    if not facts.silent or not facts.has_seat:
        return None
    return f"these linked validators count as offline: {_named(facts, facts.silent)}"


def _no_tracker(facts: Facts, past: FactHistory) -> str | None:
    return None if facts.tracker is None else f"not a member{f': {facts.tracker}' if facts.tracker else ''}"


def _help_refused(facts: Facts) -> str | None:
    """Return the advice for a tracker that runs but refuses the node."""
    if facts.tracker is None or facts.tracker.partition(":")[0] not in TRACKER_REFUSALS:
        return None
    return "The tracker runs and refuses this node: see the reason. The node asks again every 30 seconds."


def _named(facts: Facts, validators: tuple[bytes, ...]) -> str:
    """List validators, by name where known."""
    known = [facts.names.get(peer, peer.hex()[:ID_DIGITS]) for peer in validators[:NAMED_MAX]]
    return ", ".join(known) + (", …" if len(validators) > NAMED_MAX else "")


def _count(number: int, what: str) -> str:
    return f"{number:,} {what}" if number == 1 else f"{number:,} {what}s"


# `is_ready=False` tells load balancers to send no clients. A state begins once its rule has matched for `begins_after`,
# and ends once it has not for `ends_after`. With `at_first`, a node that was never in sync reports it without delay.
RULES = (
    Rule("damaged", _damaged, f"{StoreDamaged.HELPS}.", is_ready=False),
    Rule("failed", _failed, "The node is shutting down after an error: see the end of its log.", is_ready=False),
    Rule(
        "disk-hung",
        _disk_hung,
        "Check that disk, its mount and the kernel's log. Stop no other validator meanwhile: this one does not vote.",
        is_ready=False,
        begins_after=2 * SECOND,  # the process may have been suspended during a sync
    ),
    Rule(
        "replaced",
        _replaced,
        "Stop this node and disable its service: its successor runs the seat. If no other machine has its key, "
        "stop it, run `raclette db mark-lost data`, and start it: its status then says how to get the vote back. "
        "To make it a standby, see `raclette docs backup-and-upgrade#keep-a-standby-machine`.",
        is_ready=False,
    ),
    Rule(
        "twin",
        _twin,
        "Stop one of the two processes: if both vote, the node equivocates. Each node needs its own key.",
        ends_after=MINUTE,
    ),
    Rule(
        "upgrade-needed",
        _upgrade_needed,
        "Install the release that the other nodes run; the database stays: `raclette docs change-validators`.",
        is_ready=False,
    ),
    Rule(
        "wrong-genesis",
        _wrong_genesis,
        "Use an exact copy of its peers' genesis file: respelled accounts can make another chain. Before you start "
        f"with that file, {GIVE_UP_DATABASE}.",
        is_ready=False,
        begins_after=RESTART,
    ),
    Rule(
        "other-version",
        _other_version,
        "Install the version of Raclette that its peers have.",
        is_ready=False,
        begins_after=RESTART,
    ),
    Rule(
        "forked",
        _forked,
        f"Agree with the other operators on one history. At each node of the other, {GIVE_UP_DATABASE}: "
        f"{_FORK_MANUAL}.",
        is_ready=False,
        begins_after=RESTART,
    ),
    Rule(
        "isolated",
        _isolated,
        "Check the network, whether its peers run, and their addresses in its configuration; bans end by themselves.",
        is_ready=False,
        begins_after=RESTART,
        advise=_help_link,
    ),
    Rule(
        "reset-missing",
        _reset_missing,
        "Ask the other operators whether they have reset; if so, apply their file: `raclette validators reset --file`.",
    ),
    Rule(
        "lost-record",
        _lost_record,
        f"Let it catch up, stop it, and run `raclette db sign-again data`, which shows the risk and asks. {_MOVED}",
        advise=_help_renew,
    ),
    Rule(
        "no-stake",
        _no_stake,
        "The chain ends as soon as those stakes count, and no payment can prevent that. Move the balances to a new "
        "chain: `raclette docs create-a-network#move-balances-to-a-new-chain`.",
    ),
    Rule(
        "no-quorum",
        _no_quorum,
        _START_VALIDATORS,
        begins_after=RESTART // 2,
        advise=_help_quorum,
    ),
    Rule("disk-low", _disk_low, "Free space on the data folder's disk: the node stops when it is full."),
    Rule(
        "clock-off",
        _clock_off,
        "Set the machine's clock by NTP.",
        begins_after=RESTART,
        ends_after=RESTART,
        at_first=True,
        advise=_help_clock,
    ),
    Rule(
        "lost-blocks",
        _lost_blocks,
        "Wait while it fetches them. A power cut can lose the last blocks; an old copy also causes `lost-record`.",
    ),
    Rule(
        "too-far-behind",
        _too_far_behind,
        "Link it to a node that keeps older blocks; or stop it, and take a snapshot with `raclette join` or a backup "
        "with `raclette db restore`: `raclette docs storage#pruning`.",
        is_ready=False,
        begins_after=2 * SECOND,
    ),
    Rule(
        "unproven",
        _untrusted,
        "Wait on a long chain. Otherwise check the trusted block: its peers, or its database, may have a false past.",
        is_ready=False,
    ),
    Rule(
        "behind",
        _behind,
        "Wait while the lag shrinks; if it does not, check its peers and its CPU load.",
        is_ready=False,
        begins_after=2 * SECOND,
        ends_after=2 * SECOND,
        at_first=True,
        advise=_help_reset,
    ),
    Rule("joining", _joining, "Wait: it is fetching the chain from its peers.", is_ready=False, advise=_help_reset),
    Rule(
        "new-key", _new_key, "Restore the old node.key; if that is lost, so is the node's vote.", advise=_help_replace
    ),
    Rule(
        "not-voting",
        _not_voting,
        "Check that it has a validator's key, links and enough CPU; to follow without voting, set active = false.",
        begins_after=2 * SECOND,
        advise=_help_enroll,
    ),
    Rule(
        "cloned-validator",
        _cloned_validator,
        "Tell its operator to stop one of them: if both vote, it equivocates. If the key was stolen, replace it.",
    ),
    Rule(
        "silent-validator",
        _silent_validator,
        "Stop no further validator until they sign. Either they have active = false in node.toml, or `raclette status` "
        "there names the cause.",
    ),
    Rule(
        "forked-peer",
        _forked_peer,
        f"Tell that peer's operator. Without a restore or reset, validators have signed twice: {_FORK_MANUAL}.",
        begins_after=RESTART,
    ),
    Rule("slow", _slow, "Give it more processor time, or send fewer requests to it."),
    Rule("slow-links", _slow_links, _WAIT_FOR_LINKS, begins_after=RESTART),
    Rule(
        "missing-links",
        _missing_links,
        "Start those nodes, or fix their connections to this one. After 30 s, other validators relay their votes.",
        begins_after=RESTART,
        advise=lambda facts: _help_link(facts) if facts.unreached else None,
    ),
    Rule(
        "no-tracker",
        _no_tracker,
        "Start the tracker with its previous key. The network works without it, but new nodes cannot find peers.",
        begins_after=3 * RESTART,
        advise=_help_refused,
    ),
)
