"""The diagnoses that a node shows its operator: how each problem is recognised, and what to do about it.

Start at `RULES`, at the end. About once a second, `conditions.py` calls each rule's function with a snapshot of the
node, `facts`, and its history, `past`. The function returns a description of the problem, or None. Several rules can
match at once, so some return None where another names the cause. A `_help_*` function returns specific advice, or None
for the rule's default. `conditions.py` documents all fields, and the steps for adding a rule. Times are in ns.

The history:

- `past.stands`: this rule's problem is already being reported. Rules then lower their threshold, so as not to flap.
- `past.then`: the facts of LOOKBACK ago if `past.is_long`; before that, the same as `past.first`, the earliest facts.
- `past.was_level`: the node has been in sync with its peers at some time since its start.

The facts that many rules use:

- `height`, `final`, `highest`: the heights of our head, our last final block, and the best credible claim of peers.
- `peers`: the number of connected peers. `peers_expected` adds those being dialled, lost ones, and other validators.
- `voters`: the validators' ids. `seats` maps them to their voting weights; `quorum` is the weight that a block needs.
- `linked`: the connected validators, of which the `silent` ones say that they do not sign. `unlinked` are the others,
  but are listed only on a validator.
- This node `has_seat` if it is a validator, and `has_vote` if it also `signs`. It `wants_vote` if so configured.
- `is_mined`: blocks are mined, and need no certificate from validators.
- `term`: the number of the current validator set, or None if the protocol has no such sets. In a *reset*, the operators
  impose the next set by a file, without a vote. `reset` describes ours until its term has a final block.

A *twin* is another process with this node's key. The *tracker* is the server that lists peers' addresses.
"""

from raclette.node.health.conditions import IN_SYNC_BLOCKS, LOOKBACK, FactHistory, Facts, Rule
from raclette.primitives.errors import GIVE_UP_DATABASE, StoreDamaged
from raclette.primitives.units import HOUR, MEBIBYTE, MINUTE, SECOND

# A lag of this many blocks is reported. A smaller lag may only mean that blocks are in transit.
BEHIND_BLOCKS = 10
# Free space is low below DISK_LOW_BYTES (days of blocks plus room for compaction), or on a small disk below its size
# divided by DISK_LOW_DIVISOR.
DISK_LOW_BYTES = 1024 * MEBIBYTE
DISK_LOW_DIVISOR = 5
# A disk sync (fsync) that takes this long hangs: a slow disk under load needs a few seconds.
SYNC_HANGS = 10 * SECOND
# The node is slow if its event loop has stalled for this long within the last LOOKBACK.
SLOW_LOOP_TIME = LOOKBACK // 10
# A validator floods if its frames take this percentage of a core without explanation. Honest ones stay far below it.
FLOOD_PERCENT = 25
# A validator is reported once this many evaluations have seen new final blocks but no vote of it. A single vote may
# just be late.
MISSED_VOTES = 10
# A validator that abandoned a leader that the others keep (after a partition or suspension) is on standby until one of
# them fails. That is harmless unless it lasts this long.
STANDBY_GRACE = 1 * HOUR
# The clock offset that is reported: a third of what most chains tolerate (`clock_drift_s`), and far above the error of
# a measurement over a busy network.
CLOCK_OFF = 5 * SECOND
# How far the head's timestamp may be in the future before it is reported. Genesis may allow miners two hours.
HEAD_LEAD, MINED_HEAD_LEAD = 5 * MINUTE, 3 * HOUR
# How long a changed key without a vote is reported: the change may be deliberate.
NEW_KEY_SHOWN = 10 * MINUTE
# The time that a peer may need for a restart. Problems that a restart explains are reported only after it.
RESTART_GRACE = 10 * SECOND
# Time that any due block may take: enough to replace several leaders. Slow protocols add `Facts.patience`.
STALL_TIMEOUT = 30 * SECOND
# Most nodes listed in one line, and the digits of an id shown in place of a name.
NAMED_MAX = 5
ID_DIGITS = 16
# The transport's reasons for an incompatible peer.
_OTHER_CHAIN = ("wrong-genesis", "wrong-chain")
_OTHER_VERSION = ("wrong-version",)
_FORK_MANUAL = "`raclette docs troubleshooting#nodes-have-different-final-blocks`"
_RESET_MANUAL = "`raclette docs troubleshooting#a-reset-is-half-done`"
_ASK_FOR_RESET = (
    "Ask the other operators whether they have reset the validators. If so, stop this node, apply their file with "
    "`raclette validators reset --file FILE`, and start it."
)
# The state of a lasting doubt. Some healthy networks doubt for ever, so it fails neither `/ready` nor `status --check`.
IN_DOUBT = "in-doubt"
_START_VALIDATORS = (
    "Start the validators that are down, and also the miners if mining elects the validators. Check that they can "
    "reach each other and that their clocks agree."
)
_IF_MOVED = "If the node has moved to another folder or machine, stop this copy and disable its service instead."
# Reasons for which a reachable tracker refuses a node.
TRACKER_REFUSALS = ("name-taken", "tracker-full", "stale")
_WAIT_FOR_LINKS = (
    "Blocks and transactions may arrive late. Wait until the transfers end. If they never end, send less data, or give "
    "the nodes faster connections."
)


def _damaged(facts: Facts, past: FactHistory) -> str | None:
    return facts.damage or None


def _failed(facts: Facts, past: FactHistory) -> str | None:
    return facts.failure or None


def _disk_hung(facts: Facts, past: FactHistory) -> str | None:
    if facts.sync_age < SYNC_HANGS:
        return None
    return (
        f"the disk of {facts.data_folder or 'the database'} has not completed a write (fsync) for "
        f"{facts.sync_age // SECOND:,} s, so the node sends no vote and takes no new transaction"
    )


def _replaced(facts: Facts, past: FactHistory) -> str | None:
    if not facts.is_replaced:
        return None
    return "another copy of this node has been given its right to vote, so this copy has left the network"


def _twin(facts: Facts, past: FactHistory) -> str | None:
    # `twins` counts a twin's connections since the start; within the first LOOKBACK, all of them are recent.
    # `twin_witnesses` are the peers that say they have met a twin.
    recent_twins = facts.twins - (past.then.twins if past.is_long else 0)
    is_reported = _are_credible(facts, facts.twin_witnesses)
    return "another process uses this node's key" if recent_twins or is_reported else None


def _are_credible(facts: Facts, peers: frozenset[bytes]) -> bool:
    """Return whether to believe what these `peers` report. There must be at least two.

    - With seats, they must outweigh either what may be Byzantine (under a third of the `total`), or the `others` among
      the linked validators. Of 10 seats, 4 always suffice, and 2 do if only 1 other is linked. Peers without a seat add
      no weight, since keys cost nothing to create.
    - On a chain without seats (`total` is 0), they must be a majority of this node's peers.
    """
    total = sum(facts.seats.values())
    seats, others = (sum(facts.seats.get(peer, 0) for peer in group) for group in (peers, facts.linked - peers))
    return len(peers) > 1 and (seats > min((total - 1) // 3, others) if total else 2 * len(peers) > facts.peers)


def _cloned_validator(facts: Facts, past: FactHistory) -> str | None:
    # `facts.cloned` are the peers that run more than once with one key. `_twin` covers this node's own key.
    cloned = tuple(voter for voter in facts.voters if voter in facts.cloned) if facts.cloned else ()
    return f"two processes use the key of validator {_names_of(facts, cloned)}" if cloned else None


def _faulty_validator(facts: Facts, past: FactHistory) -> str | None:
    problems = [
        f"validator {_names_of(facts, (peer,))} has sent wrong data ({reason})"
        for peer, reason in facts.wrongdoers.items()
    ]
    # A node that does not follow the votes has no use for an honest leader's proposals either.
    if not facts.stands_aside and facts.highest - facts.height < BEHIND_BLOCKS:
        problems += (
            f"validator {_names_of(facts, (peer,))} floods this node with messages that take {percent} % of a core"
            for peer, percent in facts.flood_percent.items()
            if percent >= (FLOOD_PERCENT // 3 if past.stands else FLOOD_PERCENT)
        )
    return "; ".join(problems[:NAMED_MAX]) or None


def _delaying_validator(facts: Facts, past: FactHistory) -> str | None:
    problems = [
        f"validator {_names_of(facts, (peer,))} has kept this node waiting for {delay // SECOND} s, for blocks that "
        "another peer then sent at once"
        for peer, delay in facts.delays.items()
    ]
    return "; ".join(problems[:NAMED_MAX]) or None


def _upgrade_needed(facts: Facts, past: FactHistory) -> str | None:
    # `stopped` says why this release cannot follow the current term.
    return facts.stopped or None


def _reset_missing(facts: Facts, past: FactHistory) -> str | None:
    """Report peers that are in a later term while this node gets no blocks.

    After an ordinary change of validators, their next blocks would prove the new term. A reset has no such proof.
    """
    is_stuck = past.is_long and (facts.term, facts.final) == (past.then.term, past.then.final)
    # The peers must be credibly ahead both now and LOOKBACK ago. `_upgrade_needed` reports a node that is `stopped`.
    if facts.stopped or not is_stuck or not all(_are_credible(each, each.peers_ahead) for each in (past.then, facts)):
        return None
    ahead = _pluralise(len(facts.peers_ahead), "peer")
    return (
        f"{ahead} seem to use a newer validator set than this node (term {facts.term}), but have sent no proof of the "
        "change: the operators have probably reset the validators"
    )


def _help_reset(facts: Facts) -> str | None:
    """Return the advice for a node that has been given a reset but has no block of its term yet, or may lack one."""
    if (reset := facts.reset) is None:
        return _ASK_FOR_RESET if facts.doubt and not facts.peers_ahead.isdisjoint(facts.seats) else None
    if reset.lacks_earlier:  # a special case of `refusal`, the reason why the node cannot follow the reset
        return f"Stop this node, and apply the earlier reset with `raclette validators reset --file`: {_RESET_MANUAL}."
    if reset.refusal:
        return (
            "This node signs nothing, and its next start would fail. If the other nodes lack "
            f"data/resets/term-{reset.term}.json, delete that file here and restart this node; otherwise see "
            f"{_RESET_MANUAL}."
        )
    if reset.is_reached:  # the node has `reset.block`, and has begun the new term above it
        return (
            f"Term {reset.term} began with a reset of the validators, and this node has had no block since. Every node "
            f"needs the reset's file, so check that `raclette status` shows the same term on all. See {_RESET_MANUAL}."
        )
    return (
        f"This node signs nothing until it has fetched block {reset.block:,}, where the reset to term {reset.term} "
        f"takes effect. Start a node that has this block. If no node has it, see {_RESET_MANUAL}."
    )


def _needs_peers(facts: Facts) -> bool:
    """Return whether the node depends on peers; a sole validator does not."""
    is_sole_validator = facts.wants_vote and facts.has_vote and len(facts.voters) == 1
    return facts.peers_expected > 0 and not is_sole_validator and not facts.is_replaced


def _is_alone(facts: Facts) -> bool:
    return not facts.peers and _needs_peers(facts)


def _incompatibility(facts: Facts, reasons: tuple[str, ...]) -> str | None:
    """Return the text of a failed connection if the node is isolated for one of these reasons; else None."""
    matches = [refusal for refusal in facts.refusals if any(reason in refusal for reason in reasons)]
    # `refusals` are texts of the form "reason: detail", the most frequent first. Show the detail if there is one.
    return (matches[0].partition(": ")[2] or matches[0]) if matches and _is_alone(facts) else None


def _wrong_genesis(facts: Facts, past: FactHistory) -> str | None:
    return _incompatibility(facts, _OTHER_CHAIN)


def _other_version(facts: Facts, past: FactHistory) -> str | None:
    return _incompatibility(facts, _OTHER_VERSION)


def _cut_off(facts: Facts, past: FactHistory) -> str | None:
    """Report a non-validator that has no link to a validator, and has lacked a due block for `past.overdue` ns.

    Such a node cannot tell whether the chain has halted or its peers are cut off.
    """
    if not facts.voters or facts.has_seat or facts.linked or past.overdue < RESTART_GRACE:
        return None
    # Report nothing if another rule explains the missing block.
    if any(rule(facts, past) for rule in (_too_far_behind, _upgrade_needed, _unproven)):
        return None
    return f"this node has no link to a validator, and block {facts.height + 1:,} is {past.overdue // SECOND} s late"


def _isolated(facts: Facts, past: FactHistory) -> str | None:
    if not _is_alone(facts):
        return _cut_off(facts, past)
    if _incompatibility(facts, _OTHER_CHAIN + _OTHER_VERSION):
        return None  # `_wrong_genesis` or `_other_version` reports it
    return f"this node has {_no_link(facts)}"


def _no_link(facts: Facts) -> str:
    why = f": {'; '.join(facts.refusals)}" if facts.refusals else ""
    # `unreached` describes the peers that the tracker lists: `listed` is their number, and `some` names a few.
    if (unreached := facts.unreached) is not None:
        more = ", …" if unreached.listed > len(unreached.some) else ""
        why += f"; the tracker lists {', '.join(unreached.some)}{more}"
    return f"no link to any of {_pluralise(facts.peers_expected, 'peer')}{why}"


def _help_link(facts: Facts) -> str | None:
    """Return the advice for a node that lacks a permission, or that reaches its tracker but none of the peers."""
    if any("not-permitted" in refusal for refusal in facts.refusals):
        return (
            "Ask an administrator for the permission (`raclette docs permissions`). The node then connects by itself."
        )
    if (unreached := facts.unreached) is None or any("banned" in refusal for refusal in facts.refusals):
        return None
    advice = (
        "If those peers still run, firewalls or NAT block connections in both directions. Start a peer on the "
        f"tracker's machine, or let TCP port {unreached.port} through this machine's firewall."
    )
    if not unreached.announced:  # set only if the configured address differs from the `actual` one
        return advice
    return (
        f"This peer is set to the address {unreached.announced}, but reaches the tracker from {unreached.actual}: "
        f"check `advertise` and `listen` in node.toml, or the program's `host`. {advice}"
    )


def explain_isolation(facts: Facts) -> str:
    """Return cause and remedy for a node that reaches none of its tracker's peers, without a rule's delay; or ""."""
    return f"This peer has {_no_link(facts)}. {_help_link(facts) or ''}".rstrip() if facts.unreached else ""


def _lost_record(facts: Facts, past: FactHistory) -> str | None:
    # `code` is set only while the stored votes are lost. Validators name it in a *renewal*, their decision to let this
    # node sign again.
    return (
        "this node has lost the record of its votes, so it does not sign, to avoid voting twice" if facts.code else None
    )


def _help_renew(facts: Facts) -> str | None:
    """Return the advice for a lost voting record where the seat needs a renewal or a reset."""
    if facts.role == "newcomer":
        return (
            f"This node has no seat in term {facts.term} (the present validator set), so its lost votes no longer "
            "count. Check that the validators are in that term too, and that no other machine uses this key. Then stop "
            "this node, run `raclette db sign-again data`, and start it."
        )
    if facts.can_renew:  # the other validators that still sign are a quorum
        return (
            f"To let it vote again, have a quorum of validators run `raclette validators renew {facts.code} --config "
            "node.toml`. If too few still have their databases, see `raclette docs "
            "backup-and-upgrade#restore-all-nodes`."
        )
    # The default advice fits if the protocol has no resets, this is the only validator, or a reset is under way.
    if facts.term is None or len(facts.voters) == 1 or facts.reset is not None:
        return None
    return (
        "Too few validators still sign to give this node its vote back. Let it catch up, stop all nodes, apply the "
        "same reset on each (`raclette validators reset`), and run `raclette db sign-again data` here. See `raclette "
        f"docs backup-and-upgrade#give-a-validator-its-vote-back`. {_IF_MOVED}"
    )


def _no_stake(facts: Facts, past: FactHistory) -> str | None:
    return "no account that is enrolled to vote has any stake left, so no node can vote" if facts.lacks_stake else None


def _no_quorum(facts: Facts, past: FactHistory) -> str | None:
    """Report a halted chain: too few votes are within reach or, failing that explanation, a block is long overdue."""
    if facts.lacks_stake:
        return None  # `_no_stake` reports it
    # `reach` counts the seats of the signing validators that this node can reach. An isolated node cannot know the
    # state of the others, so it does not begin to report this.
    if facts.reach < facts.quorum and (past.stands or not _is_alone(facts)):
        itself = "this node (does not sign)" if facts.has_seat and not facts.has_vote else ""
        missing = ", ".join(filter(None, (itself, _names_of(facts, facts.silent + facts.unlinked))))
        if facts.is_mined:
            return f"the voters that this node can reach have too little weight to elect a block; missing: {missing}"
        return f"a block needs {facts.quorum} votes, but this node can reach only {facts.reach}; missing: {missing}"
    return _stalled(facts, past)


def _stalled(facts: Facts, past: FactHistory) -> str | None:
    """Report an overdue block, unless a problem of this node explains why it has not arrived here."""
    # `past.overdue` is the time for which a block has been due without progress. `patience` is the extra time that this
    # protocol may need, or None if a block may take any time.
    if facts.patience is None or past.overdue < STALL_TIMEOUT + facts.patience:
        return None
    if facts.stopped or facts.is_replaced or _is_alone(facts) or _blocks_behind(facts) >= BEHIND_BLOCKS:
        return None
    seconds = past.overdue // SECOND
    if facts.is_mined and (absent := _names_of(facts, facts.unlinked + facts.unmet)):
        return f"block {facts.height + 1:,} is due, and none was elected for {seconds:,} s; no link to voters: {absent}"
    if facts.is_mined:
        return f"block {facts.height + 1:,} is due, and the miners have added none for {seconds:,} s"
    why = ": too few blocks are mined to elect the next committee" if facts.mines_slowly else ""
    if facts.waits:  # a transaction waits that the next block could contain
        return f"transactions wait, and no block has become final for {seconds:,} s{why}"
    clock = " by this node's unchecked clock" if is_late_only_by_own_clock(facts) else ""
    return f"an empty block is due{clock}, and no block has become final for {seconds:,} s{why}"


def is_late_only_by_own_clock(facts: Facts) -> bool:
    """Return whether `no-quorum` rests on nothing but a clock that too few peers could check."""
    is_unchecked = facts.late_by_clock is not None and facts.clock_offset is None
    return is_unchecked and not facts.waits and facts.reach >= facts.quorum


def _in_doubt(facts: Facts, past: FactHistory) -> str | None:
    return f"this node tells its users that it may be behind: {facts.doubt}" if facts.doubt else None


def _disk_low(facts: Facts, past: FactHistory) -> str | None:
    if facts.disk_free is None:
        return None
    bound = min(DISK_LOW_BYTES, facts.disk_size // DISK_LOW_DIVISOR)
    if past.stands:
        bound += bound // 10  # the report ends only with 10% to spare
    return f"the disk has only {facts.disk_free // MEBIBYTE:,} MiB free" if facts.disk_free < bound else None


def _is_head_in_future(facts: Facts) -> bool:
    """Return whether the head is ahead of this machine's clock, and of its peers' clocks where those are later."""
    # `head_lead` is the head's timestamp minus our clock, and `clock_offset` is our clock minus the peers'.
    # A negative offset means that our clock is slow, so that part of the lead is not the block's fault.
    return facts.head_lead + min(0, facts.clock_offset or 0) > (MINED_HEAD_LEAD if facts.is_mined else HEAD_LEAD)


def _help_clock(facts: Facts) -> str | None:
    if not _is_head_in_future(facts):
        return None
    return (
        "Check this machine's clock. If it is right, the chain's time stands still until that block's date: payments "
        "work, but invitations and deadlines do not. Wait until that date, or restore an earlier backup: see `raclette "
        "docs troubleshooting#the-head-is-in-the-future`."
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
    # `height_before` is the highest final block that this data folder has ever held.
    if facts.height >= facts.height_before:
        return None
    return f"the database has lost blocks: it ends at block {facts.height:,}, but had block {facts.height_before:,}"


def _help_quorum(facts: Facts) -> str:
    advice, reset = _help_stall(facts) or _START_VALIDATORS, _help_reset(facts)
    return " ".join(filter(None, (reset, advice, "Users' transactions wait until this node gets blocks again.")))


def _help_stall(facts: Facts) -> str | None:
    """Return the advice where starting validators does not help: some do not sign, all run, or mining is slow."""
    if facts.is_mined and (facts.unlinked or facts.unmet):
        return "Start the voters that are down, or repair their links. If they all run, start the miners."
    if facts.is_mined:
        return (
            "Start the miners that are down, or give them more CPU time. If the protocol has voters, start those too."
        )
    # A linked validator does not sign, or all are linked and this node itself does not sign.
    if facts.silent or facts.abstainers or (facts.has_seat and not facts.signs and not facts.unlinked):
        return "Start the validators that are down. On those that do not sign, follow the advice of `raclette status`."
    # All validators are linked, a quorum signs, and slow mining is not the cause.
    if facts.has_vote and facts.reach >= facts.quorum and not (facts.unlinked or facts.mines_slowly):
        if any(peer in facts.voters for peer in facts.busy_links):
            return f"All validators are linked, but links to them are overloaded. {_WAIT_FOR_LINKS}"
        return "All validators are linked. To find the cause, compare their `raclette status`, clocks and logs."
    # `mines_slowly`: mining elects the validators, and lags. That is the cause only if a quorum is within reach.
    if not facts.mines_slowly or facts.reach < facts.quorum:
        return None
    return (
        "The miners are slower than genesis expects: give them more processor time, or wait until the difficulty has "
        "fallen."
    )


def _forked(facts: Facts, past: FactHistory) -> str | None:
    # A fork `prevails` if its peers have enough voting weight for this node to count as the one that is wrong.
    if (fork := facts.fork) is not None and fork.prevails:
        return f"this node's final block {fork.number:,} conflicts with the chain of {_names_of(facts, fork.peers)}"
    # `is_forked` applies where mining elects the committee: the mined chain contradicts a final block here.
    if not facts.is_forked:
        return None
    return f"this node's final block {facts.final:,} is not in the chain of the other nodes"


def _results_differ(facts: Facts, past: FactHistory) -> str | None:
    if (dispute := facts.dispute) is None:
        return None
    return f"this node cannot reproduce the results that others have for block {dispute.height:,} ({dispute.detail})"


def _forked_peer(facts: Facts, past: FactHistory) -> str | None:
    if (fork := facts.fork) is None or fork.prevails:
        return None
    return f"from block {fork.number:,} on, these peers have different final blocks: {_names_of(facts, fork.peers)}"


def _unproven(facts: Facts, past: FactHistory) -> str | None:
    # `unproven` is the height of the block that the operator trusts, until a peer shows the headers that lead to it.
    if facts.unproven is None:
        return None
    return (
        f"no peer has proven yet that this node's block {facts.final:,} leads to the trusted block {facts.unproven:,}"
    )


def _too_far_behind(facts: Facts, past: FactHistory) -> str | None:
    # `offered` is the lowest block that a peer with a longer chain still has.
    if facts.offered <= facts.height + 1 or facts.highest <= facts.height:
        return None
    return f"this node needs block {facts.height + 1:,}, but its peers have pruned the blocks below {facts.offered:,}"


def _blocks_behind(facts: Facts) -> int:
    return facts.highest - facts.height


def _describe_lag(facts: Facts, past: FactHistory) -> str | None:
    """Describe the node's lag behind its peers, if it is worth reporting."""
    if _too_far_behind(facts, past):  # waiting would not help
        return None
    # A report begins at a lag of BEHIND_BLOCKS, and lasts until the lag is down to IN_SYNC_BLOCKS.
    if _blocks_behind(facts) <= (IN_SYNC_BLOCKS if past.stands else BEHIND_BLOCKS - 1):
        return _stuck_at_reset(facts, past)
    return f"this node is {_blocks_behind(facts):,} blocks behind: at block {facts.height:,} of {facts.highest:,}"


def _stuck_at_reset(facts: Facts, past: FactHistory) -> str | None:
    """Report a node that is stuck at its reset. Even a small lag counts then, since it may never end by itself."""
    if (reset := facts.reset) is None:
        return None
    if reset.refusal:
        return f"this node cannot apply the reset of the validators: {reset.refusal}"
    if not reset.is_reached:
        return f"this node lacks block {reset.block:,}, at which the validators were reset"
    # The new term has begun here, but has had no final block for LOOKBACK, although peers were and are ahead.
    if past.is_long and past.then.reset == reset and _blocks_behind(past.then) > 0 and _blocks_behind(facts) > 0:
        return f"since the validators' reset, this node is stuck at block {reset.block:,} of {facts.highest:,}"
    return None


def _is_in_first_sync(past: FactHistory) -> bool:
    """Return whether the node started with an empty chain and has not caught up."""
    return past.first.height == 0 and not past.was_level


def _behind(facts: Facts, past: FactHistory) -> str | None:
    return None if _is_in_first_sync(past) else _describe_lag(facts, past)


def _joining(facts: Facts, past: FactHistory) -> str | None:
    """Report a node that has heard no peer's height yet, or is in its first sync. `_behind` reports other lags."""
    if past.was_level:
        return None
    if _needs_peers(facts) and not facts.heard:
        return "no peer has reported the chain's height yet"
    return _describe_lag(facts, past) if _is_in_first_sync(past) else None


def _new_key(facts: Facts, past: FactHistory) -> str | None:
    # `former_id` is the id of the node that used this data folder before, or empty.
    if not facts.former_id or facts.has_vote:
        return None
    message = f"this folder belonged to node {facts.former_id.hex()[:ID_DIGITS]} and now has a different key"
    if facts.former_id in facts.voters:
        return f"{message}: the new key cannot vote in its place"
    return message if facts.now - past.first.now < NEW_KEY_SHOWN else None


def _help_replace(facts: Facts) -> str | None:
    """Return the advice for a lost key where validators change by approvals."""
    if facts.term is None or facts.former_id not in facts.voters:
        return None
    return (
        "Restore the old node.key. If it is lost, have the other validators run `raclette validators replace OLD NEW`."
    )


def _not_voting(facts: Facts, past: FactHistory) -> str | None:
    if not facts.wants_vote:
        return None
    if not facts.has_vote:
        return (
            f"this node is set to vote (active = true), but its key is not among the {len(facts.voters)} that may vote"
        )
    # Where committees are drawn by lot (`draws`), a working validator may cast no vote for many blocks. `past.voted`
    # are the facts when this node last voted, was behind or began a term. `past.unvoted` counts the later evaluations
    # that saw new final blocks.
    if facts.draws or past.unvoted < MISSED_VOTES:
        return None
    if facts.stands_aside and facts.now - past.voted.now < STANDBY_GRACE:  # `stands_aside`: it is on standby
        return None
    why = "; this node gave up on a leader that the others still follow, and votes again when they change leaders"
    return f"{facts.final - past.voted.final:,} blocks became final without its vote{why if facts.stands_aside else ''}"


def _help_enroll(facts: Facts) -> str | None:
    """Return the advice for a key without a vote, where validators or an account can give it one."""
    if not facts.has_vote and facts.term is not None:
        return (
            "If this node was a validator, restore its node.key. If it is new, have the validators add it, and set "
            "joined = true in node.toml to end this warning meanwhile."
        )
    if facts.has_vote or not facts.draws:
        return None
    return (
        "To let this node vote with an account's stake, run `raclette node enroll data/node.key` in its folder, and "
        "wait for the block that the command names. If the node should not vote, set active = false in node.toml."
    )


def _slow(facts: Facts, past: FactHistory) -> str | None:
    stalled = facts.stood_still - past.then.stood_still  # `stood_still` totals the event loop's stalls
    if stalled < (SLOW_LOOP_TIME // 3 if past.stands else SLOW_LOOP_TIME):
        return None
    return f"this node was unresponsive for {min(stalled, LOOKBACK) // SECOND} of the last {LOOKBACK // SECOND} s"


def _slow_links(facts: Facts, past: FactHistory) -> str | None:
    problems = []
    if facts.busy_links:
        waiting = f"{facts.queued_bytes:,} bytes wait in the send queues"
        problems.append(f"the links to these peers are overloaded: {_names_of(facts, facts.busy_links)}; {waiting}")
    if cuts := facts.cut_links - past.then.cut_links:
        problems.append(
            f"this node cut {_pluralise(cuts, 'link')} within {LOOKBACK // SECOND} s, as the peer did not read data"
        )
    return "; ".join(problems) or None


def _missing_links(facts: Facts, past: FactHistory) -> str | None:
    # A node that needs no peer, such as a sole validator, is never `isolated`, which would make it unready. If it
    # reaches none of the tracker's peers, it gets this milder report.
    if facts.unreached is not None and not _needs_peers(facts):
        return f"this node has {_no_link(facts)}"
    # A lost quorum is reported by its own rule.
    if not facts.unlinked or (facts.reach < facts.quorum and not past.stands):
        return None
    if facts.is_mined:
        return f"this node has lost its link to these voters: {_names_of(facts, facts.unlinked)}"
    return (
        f"this node has no link to {len(facts.unlinked)} of {len(facts.voters) - 1} other validators: "
        f"{_names_of(facts, facts.unlinked)}"
    )


def _help_missing(facts: Facts) -> str | None:
    if facts.unreached:
        return _help_link(facts)
    if not facts.is_mined:
        return None
    return (
        "The chain halts if too many voters are missing, and can fork if they vote elsewhere. Start those nodes, or "
        "repair their connections. If they have left for good, restart this node to end the report."
    )


def _silent_validator(facts: Facts, past: FactHistory) -> str | None:
    problems = {"do not sign": facts.silent, "have long sent no vote": facts.abstainers} if facts.has_seat else {}
    sentences = (
        f"these validators are linked but {problem}, so they count as offline: {_names_of(facts, validators)}"
        for problem, validators in problems.items()
        if validators
    )
    return "; ".join(sentences) or None


def _no_tracker(facts: Facts, past: FactHistory) -> str | None:
    # `facts.tracker` is the reason for the failure ("" if unknown), or None if nothing is wrong.
    return (
        None
        if facts.tracker is None
        else f"this node is not registered with the tracker{f': {facts.tracker}' if facts.tracker else ''}"
    )


def _help_refused(facts: Facts) -> str | None:
    """Return the advice for a tracker that runs but refuses the node."""
    if facts.tracker is None or facts.tracker.partition(":")[0] not in TRACKER_REFUSALS:
        return None
    return "The tracker refuses this node, so new nodes may not find it. Fix the stated cause; it retries every 30 s."


def _names_of(facts: Facts, validators: tuple[bytes, ...]) -> str:
    """List validators, by name where known."""
    known = [facts.names.get(peer, peer.hex()[:ID_DIGITS]) for peer in validators[:NAMED_MAX]]
    return ", ".join(known) + (", …" if len(validators) > NAMED_MAX else "")


def _pluralise(number: int, what: str) -> str:
    return f"{number:,} {what}" if number == 1 else f"{number:,} {what}s"


# Each rule has a name, a function and its default advice. They are ordered by severity: the first that is being
# reported names the node's health state. `is_ready=False` tells load balancers to send no clients. A report begins once
# the function has matched for `begins_after`, and ends once it has not for `ends_after`; both default to 0. With
# `at_first`, a node that was never in sync skips `begins_after`.
RULES = (
    Rule("damaged", _damaged, f"{StoreDamaged.HELPS}.", is_ready=False),
    Rule("failed", _failed, "The node is shutting down after an error: see the end of its log.", is_ready=False),
    Rule(
        "disk-hung",
        _disk_hung,
        "Check that disk, its mount and the kernel's log. Keep all other validators running until this one recovers.",
        is_ready=False,
        begins_after=2 * SECOND,  # the process may have been suspended during a sync
    ),
    Rule(
        "replaced",
        _replaced,
        "This node neither signs nor takes transactions. Stop it and disable its service. If the other copy no longer "
        "exists, you can instead run `raclette db mark-lost data`, which keeps the blocks, and start this node again: "
        "`raclette status` then says how to regain the right to vote. "
        "To keep this node as a standby, see `raclette docs backup-and-upgrade#keep-a-standby-machine`.",
        is_ready=False,
    ),
    Rule(
        "twin",
        _twin,
        "Stop one of the two processes now: they can sign conflicting votes. Each node needs its own key.",
        ends_after=MINUTE,
    ),
    Rule(
        "upgrade-needed",
        _upgrade_needed,
        "This node gets no new blocks. Install the Raclette release that the other nodes run, and restart the node "
        "with its present database. See `raclette docs change-validators`.",
        is_ready=False,
    ),
    Rule(
        "wrong-genesis",
        _wrong_genesis,
        "This node is on a different chain than its peers. Copy a peer's genesis file, and do not edit it: even "
        f"writing an account differently can change the chain. Before you start with that file, {GIVE_UP_DATABASE}.",
        is_ready=False,
        begins_after=RESTART_GRACE,
    ),
    Rule(
        "other-version",
        _other_version,
        "This node cannot talk to its peers, so it gets no blocks. Install the version of Raclette that they run.",
        is_ready=False,
        begins_after=RESTART_GRACE,
    ),
    Rule(
        "forked",
        _forked,
        "The chain has split into two histories, so users may lose final transactions. Agree with the other operators "
        f"on which history to keep. On each node that has the other history, {GIVE_UP_DATABASE}. See {_FORK_MANUAL}.",
        is_ready=False,
        begins_after=RESTART_GRACE,
    ),
    Rule(
        "results-differ",
        _results_differ,
        "No node need be faulty. Compare the nodes' versions of Python, the code of the ledger or rule, and the "
        "libraries that it uses, and make them equal. If this node or the chain then stays behind, see "
        "`raclette docs upgrade#when-results-differ`.",
        begins_after=5 * SECOND,
    ),
    Rule(
        "isolated",
        _isolated,
        "Users of this node may see old data, and their transactions may not reach the chain. Check the network, that "
        "the peers are running, and their addresses in node.toml. If a ban is the cause, wait until it expires.",
        is_ready=False,
        begins_after=RESTART_GRACE,
        advise=_help_link,
    ),
    Rule(
        "reset-missing",
        _reset_missing,
        f"This node gets no new blocks. {_ASK_FOR_RESET}",
    ),
    Rule(
        "lost-record",
        _lost_record,
        "Wait until this node has caught up. Then stop it, run `raclette db sign-again data`, which explains the risk "
        f"and asks you to confirm, and start it. {_IF_MOVED}",
        advise=_help_renew,
    ),
    Rule(
        "no-stake",
        _no_stake,
        "The chain will stop permanently. Adding stake now is too late: each block's voters are chosen by the stakes "
        "of an earlier block, so the chain reaches a block without voters before new stake would count. Move the "
        "balances to a new chain: see `raclette docs create-a-network#move-balances-to-a-new-chain`.",
    ),
    Rule(
        "no-quorum",
        _no_quorum,
        _START_VALIDATORS,
        begins_after=RESTART_GRACE // 2,
        advise=_help_quorum,
    ),
    Rule("disk-low", _disk_low, "Make room on the data folder's disk. The node stops when that disk is full."),
    Rule(
        "clock-off",
        _clock_off,
        "With a wrong clock, this node and its peers may reject each other's blocks. Synchronise the clock with NTP.",
        begins_after=RESTART_GRACE,
        ends_after=RESTART_GRACE,
        at_first=True,
        advise=_help_clock,
    ),
    Rule(
        "lost-blocks",
        _lost_blocks,
        "Users see old data here until the node has fetched these blocks from its peers, so wait. The usual cause is a "
        "power cut or an old copy of the database. If `lost-record` is reported too, follow its advice.",
    ),
    Rule(
        "too-far-behind",
        _too_far_behind,
        "This node cannot catch up, so its users see old data. Connect it to a node that keeps older blocks. Otherwise "
        "stop it, and download a snapshot with `raclette join` or restore a backup with `raclette db restore`. See "
        "`raclette docs storage#pruning`.",
        is_ready=False,
        begins_after=2 * SECOND,
    ),
    Rule(
        "unproven",
        _unproven,
        "This node takes no blocks without that proof. If the chain is long, wait. Otherwise check the trusted block "
        "that you configured. If it is right, the peers or this node's database may hold a forged history: "
        "connect to a node whose operator you trust.",
        is_ready=False,
    ),
    Rule(
        "behind",
        _behind,
        "Users see old data here. Wait while the gap shrinks. If it does not, check this node's peers and CPU load.",
        is_ready=False,
        begins_after=2 * SECOND,
        ends_after=2 * SECOND,
        at_first=True,
        advise=_help_reset,
    ),
    Rule(
        "joining",
        _joining,
        "This node is fetching the chain from its peers, and is not ready for users. Wait until it has caught up.",
        is_ready=False,
        advise=_help_reset,
    ),
    Rule(
        "new-key",
        _new_key,
        "If you did not mean to change the key, restore the old node.key: only that key can cast the old node's votes.",
        advise=_help_replace,
    ),
    Rule(
        "not-voting",
        _not_voting,
        "This node does not vote. If its key may not vote, restore a validator's node.key. If its votes are only "
        "missing from blocks, check its connections to the other validators and its CPU load. "
        "If it should not vote, set active = false in node.toml.",
        begins_after=2 * SECOND,
        advise=_help_enroll,
    ),
    Rule(
        "cloned-validator",
        _cloned_validator,
        "They can sign conflicting votes. Have the validator's operator stop one. If the key is stolen, replace it.",
    ),
    Rule(
        "faulty-validator",
        _faulty_validator,
        "The chain goes on, but more slowly. Tell that validator's operator. If it does not stop, remove it: see "
        "`raclette docs change-validators`.",
        begins_after=RESTART_GRACE // 2,
    ),
    Rule(
        "silent-validator",
        _silent_validator,
        "Keep all other validators running until these sign again, or the chain may halt. On each listed validator, "
        "check that node.toml does not say active = false, and follow the advice of `raclette status`. If its operator "
        "does not help, remove it by its id with `raclette validators remove`.",
    ),
    Rule(
        "delaying-validator",
        _delaying_validator,
        "The node asks other peers as well. If this recurs, have that validator's operator check its link and load, or "
        "remove it: see `raclette docs change-validators`.",
    ),
    Rule(
        "forked-peer",
        _forked_peer,
        "Users of those peers see a different history, so tell their operators. Unless a restored backup or a reset of "
        f"the validators explains it, validators have signed conflicting blocks. See {_FORK_MANUAL}.",
        begins_after=RESTART_GRACE,
    ),
    Rule("slow", _slow, "Its votes and answers are late. Give the node more CPU time, or send it fewer requests."),
    Rule("slow-links", _slow_links, _WAIT_FOR_LINKS, begins_after=RESTART_GRACE),
    Rule(
        "missing-links",
        _missing_links,
        "The chain halts if too many of its validators are missing. Start those nodes, or repair their connections to "
        "this one. If only the link is broken, other validators relay their votes after 30 s.",
        begins_after=RESTART_GRACE,
        advise=_help_missing,
    ),
    Rule(
        "no-tracker",
        _no_tracker,
        "Start the tracker with its previous key. The network works without it, but new nodes cannot find peers.",
        begins_after=3 * RESTART_GRACE,
        advise=_help_refused,
    ),
    Rule(
        IN_DOUBT,
        _in_doubt,
        "Users may see old data here. Compare this node's height with a validator's, and check the links between them.",
        begins_after=RESTART_GRACE,
        advise=_help_reset,
    ),
)
