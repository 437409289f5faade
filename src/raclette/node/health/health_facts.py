"""Collection of the node's own inputs to the health checks (`conditions.Facts`). Read-only.

The checks judge plain data, which this module gathers from the running node. `facts_of` tells the health rules whether
the node can vote and make progress. `evidence_of` tells `lag_watch.py` whether the chain has gone on without it. The
difficulty there is that a peer's *status*, its height and fork-choice weight, is unverified, and keys cost nothing.
So a claim counts only if enough validators make it, or all peers do.

- The *engine* runs consensus. If it `needs_certificate`, blocks need a quorum's votes, and its validators are the
  `voters`; in proof of work there are none. A *seat* is a unit of voting weight, and a *follower* has none.
- A *term* is the period of one validator set, above its *base* block. In a *reset*, operators impose a term unvoted.
- `node.record` says whether the node still has its stored votes. If not, it could contradict them, so it does not sign
  until the validators grant a *renewal*. That names a code made from a random *salt* of the new database.
- `config.active` is the operator's setting that the node should vote or mine.
- `node.out.now` is the time (ns) of the node's last event. `time_of_day` converts it to wall-clock time.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from raclette.chain.results import RESULTS_DIFFER, name_transactions
from raclette.engine.contract import Engine, HealthReport, optional_members, time_of_day
from raclette.node.health.assurance import seats_and_quorum
from raclette.node.health.conditions import Dispute, Facts, LeaderChanges, OpenReset
from raclette.node.health.fork_facts import fork_of
from raclette.node.view import HeightEvidence
from raclette.primitives.errors import Refused
from raclette.primitives.units import MINUTE, SECOND
from raclette.protocols import find_protocol
from raclette.protocols.terms import Term, TermsEngine
from raclette.protocols.terms.renewals import Code

if TYPE_CHECKING:
    from raclette.node.node import Node

# Validators per tolerated Byzantine one: f = (n - 1) // 3.
BYZANTINE_DIVISOR = 3


def facts_of(node: Node) -> Facts:
    """Collect the node's facts. The host, which does its I/O, adds time, disk, failed connections and peers' names."""
    engine, links, me = node.engine, node.links, node.node_id
    voters = engine.validators() if engine.needs_certificate else ()
    # `silence` is a tuple of reasons not to sign: lost votes, or a seat that another database has taken. `reset_ahead`
    # is a reset whose term has not begun here.
    is_silenced = any(node.record.silence) or node.reset_ahead is not None
    has_vote = me in voters and node.config.active and not is_silenced  # has a seat and uses it
    term_handler = node.terms  # None if the protocol has no terms
    term = None if term_handler is None else term_handler.engine.terms.current
    base = 0 if term is None else term.base.number
    report, seats = _report_and_seats(node, voters)
    # `reach` is compared with the engine's quorum, so it uses the engine's seats: one each if it reports none.
    weights, default_weight = ({}, 1) if report.seats is None else (report.seats, 0)
    role = "" if term_handler is None else _role(term_handler.engine, me, node.out.now)
    # `joined` marks a node that was set up to join a running chain, not as one of its validators.
    needs_no_vote = role in ("newcomer", "removed") or (role == "follower" and node.config.joined)
    has_mining = find_protocol(node.config.genesis.protocol).seals
    # `salt` is empty unless votes are lost. That loss is reported only if the node would otherwise sign, now or later.
    would_sign = node.config.active and (me in voters or role == "newcomer" or has_mining or not voters)
    salt = node.record.salt if would_sign else ""
    # Whether the operator of an active node should expect it to vote, even if it has no seat.
    is_vote_expected = bool(voters) and not needs_no_vote and not is_silenced
    # The linked validators whose status says that they do not sign.
    silent = tuple(filter(links.is_silent, voters))
    signing_peer_seats = sum(weight for voter, weight in seats.items() if voter != me and voter not in silent)
    # Can this node reach a quorum? That is asked if it votes, or is one of several validators and has not left them.
    # `reached` are the validators that sign, among itself and those that it reaches directly or by relay.
    has_left = node.record.silence.is_replaced or node.reset_ahead is not None
    checks_quorum = has_vote or (me in voters and len(voters) > 1 and not has_left)
    reached = {*node.routes.reach(), *([me] if has_vote else [])}.difference(silent) if checks_quorum else ()
    # The wall-clock time since which an empty block is due; 0 if it is due whatever the clock shows, None if none is.
    # Both the node's idle interval and the engine can ask for one, and the earlier counts.
    due_since = min((since for since in (node.idle.due_since(), report.due_since) if since is not None), default=None)
    # Where users mine each block by a command, a due block may take any time.
    awaits_request = node.config.active and node.config.mines_on_request and optional_members(engine).mines_on_request
    head = node.chain.head
    facts = Facts(
        height=head.number,
        final=node.chain.finalized.number,
        # Two estimates: the first counts the peers that claim a height, and the second weighs them by seats.
        highest=max(credible_height(node), _heights_of(node).known),
        # The block that the operator trusts, while no peer has shown the headers that lead to it.
        unproven=proof.trusted.number if (proof := node.sync.proof) and not proof.is_proven else None,
        offered=_lowest_unpruned(node),
        heard=bool(links.reports()),  # whether any peer has sent its status
        peers=len(links),
        wrongdoers=node.penalties.rations.wrongdoers(),
        delays=node.sync.delays(),
        waits=len(node.mempool) > 0 and node.chain.has_executable(),  # whether a transaction is ready for a block
        is_block_due=due_since is not None,
        # How far (ns) the head's timestamp is ahead of our clock; 0 for genesis, and before the first event.
        head_lead=head.timestamp * SECOND - time_of_day(node.chain, node.out.now)
        if head.number and node.out.now
        else 0,
        late_by_clock=time_of_day(node.chain, node.out.now) - due_since if due_since else None,
        patience=None if awaits_request else report.patience,  # extra time for a due block; None: no limit
        is_mined=not engine.needs_certificate,
        voters=voters,
        draws=report.draws,  # whether committees are drawn by lot
        has_vote=has_vote,
        # Where mining elects the committee, having no seat at present is no problem.
        wants_vote=node.config.active and is_vote_expected and not has_mining,
        votes_cast=node.votes_cast,
        stands_aside=report.stands_aside,  # it has abandoned a leader that the others still follow
        mines_slowly=report.mines_slowly,
        is_forked=report.is_forked,
        dispute=_open_dispute(node, report),
        fork=fork_of(node.sync.forks.findings, engine, me),  # peers whose certificates contradict our final blocks
        unlinked=node.routes.missing() if checks_quorum else (),
        reach=sum(weights.get(voter, default_weight) for voter in reached),
        quorum=report.quorum if checks_quorum else 0,
        turn=LeaderChanges(base if report.counted_from is None else report.counted_from, report.leaders_given_up),
        has_seat=me in voters,
        seats=seats,
        linked=frozenset(links.among(voters)),
        signs=node.signs,  # whether it would sign if it had a seat
        is_active=node.config.active,
        silent=silent,
        abstainers=node.intake.turnout.abstainers(),
        term=None if term is None else term.number,
        role=role,
        code=salt and Code.of(salt, me).text,  # the renewal's code; "" if none is needed
        is_replaced=node.record.silence.is_replaced,
        can_renew=term is not None and signing_peer_seats >= term.committee.quorum,
        stopped="" if term is None else term.problem,  # why this release cannot follow the term
        peers_ahead=frozenset() if term_handler is None else term_handler.peers_ahead(node.chain.finalized.number),
        reset=None if term is None else _open_reset(node, term),
        lacks_stake=node.chain.needs_stake and not _has_stake(node),
        # The `book` holds the approvals for the next term, and its `version` counts their changes.
        has_seen_proposal=term_handler is not None and term_handler.engine.book.version > 0,
    )
    return facts if engine.needs_certificate else _with_gossiping_voters(node, facts, report)


def _open_dispute(node: Node, report: HealthReport) -> Dispute | None:
    """Return the dispute about a block above the final one, while peers keep offering that block or have sealed it."""
    if report.disputed is not None and (own := node.chain.block(report.disputed.hash)) is not None:
        detail = f"other validators have sealed another block; this node's has {name_transactions(own)}"
        return Dispute(own.number, RESULTS_DIFFER, detail, node.out.now)
    if (dispute := node.dispute) is None or dispute.height <= node.chain.finalized.number:
        return None
    # Sync tries a mined branch again after `backoff_max`.
    return dispute if node.out.now - dispute.at < node.config.sync.backoff_max + MINUTE else None


def _with_gossiping_voters(node: Node, facts: Facts, report: HealthReport) -> Facts:
    """Add which voters are missing, if this node votes on mined blocks, as under `ballot`.

    Such votes also travel by gossip, and a holder need not run a node. So only a voter whose link has ended is missing.
    """
    voters, me = node.engine.validators(), node.node_id
    if me not in voters:
        return facts
    unlinked = set(voters).difference(node.links.among(voters), [me])
    missing = unlinked & node.routes.departed
    return replace(
        facts,
        unlinked=tuple(sorted(missing)),
        unmet=tuple(sorted(unlinked - missing)),
        reach=sum(1 if report.seats is None else report.seats.get(each, 0) for each in voters if each not in missing),
        quorum=report.quorum,
    )


def _report_and_seats(node: Node, voters: tuple[bytes, ...]) -> tuple[HealthReport, Mapping[bytes, int]]:
    """Return the engine's report for the current term, and the seats of each of the `voters`."""
    if node.terms is not None:
        term = node.terms.engine.terms.current
        return _report_of(node.engine, term.base.number), term.record.seats
    report = _report_of(node.engine, 0)
    return report, {voter: 1 if report.seats is None else report.seats.get(voter, 0) for voter in voters}


def _lowest_unpruned(node: Node) -> int:
    """Return the lowest block that a peer with a longer chain has not pruned; 0 without such a peer."""
    return min((status.first for status in node.links.reports() if status.height > node.chain.head.number), default=0)


def _has_stake(node: Node) -> bool:
    """Return whether the chain has validators, and any of its registered members has stake."""
    return bool(node.engine.validators()) and any(member.stake for member in node.chain.members(node.chain.head.hash))


def _open_reset(node: Node, term: Term) -> OpenReset | None:
    """Return the reset that lies ahead, or else the one that began `term` if that term has no final block yet."""
    if node.terms is not None and (ahead := node.reset_ahead) is not None:
        reset = OpenReset(ahead.record.number, ahead.header.number, is_reached=False)
        try:
            node.terms.engine.check_reset(ahead)
        except Refused as refused:
            return reset._replace(refusal=refused.detail, lacks_earlier=refused.reason == "reset-skips")
        return reset
    # `term.border` describes how the previous term ended.
    if term.border is not None and term.border.is_reset and node.chain.finalized.number == term.base.number:
        return OpenReset(term.number, term.base.number, is_reached=True)
    return None


def _role(engine: TermsEngine, me: bytes, now: int) -> str:
    """Return the node's role, a key of `conditions.ROLES`. A "newcomer" is proposed as a validator."""
    if me in engine.validators():
        return "validator"
    if any(me in proposal.record.validators for proposal in engine.proposals(now)):
        return "newcomer"
    return "removed" if any(me in term.record.validators for term in engine.terms.all) else "follower"


def credible_height(node: Node) -> int:
    """Return the best chain height that this node has evidence for; at least its own.

    Evidence is the operator's trusted block, checked headers, or the highest claim left after skipping possible lies.
    Of the linked validators' claims, the f highest are skipped: at least one, but never all. For f = 1 and the claims
    90, 12 and 10, that gives 12. If under two validators have sent a status, the lowest claim of all peers counts.
    """
    links, own_weight = node.links, node.sync.weight
    voters = node.engine.validators() if node.engine.needs_certificate else ()
    statuses = [status for peer in links.among(voters) if (status := links.status(peer)) is not None]
    # `ignored` is the number of highest claims to skip, since they may be false.
    ignored = max(1, (len(voters) - 1) // BYZANTINE_DIVISOR)
    if len(statuses) < 2:
        statuses = list(links.reports())
        ignored = len(statuses)
    ignored = max(0, min(ignored, len(statuses) - 1))  # never skip all
    heights = sorted((status.height for status in statuses if status.weight > own_weight), reverse=True)
    trusted = 0 if node.awaited is None else node.awaited.number
    # The slice is the highest claim that is not ignored, or empty if too few peers claim a better chain.
    return max([node.chain.head.number, node.sync.highest(), trusted, *heights[ignored : ignored + 1]])


def evidence_of(node: Node, now: int = 0) -> HeightEvidence:
    """Collect what the node knows of later blocks at the time `now`, or else at the time of its last event."""
    now, safe, (seats, quorum) = max(now, node.out.now), node.view.safe, seats_and_quorum(node.engine)
    # A follower need not be linked with any validator, so for it all validators count as reached.
    reached = {node.node_id, *node.routes.reach()} if node.routes.is_voter(node.node_id) else seats
    return _heights_of(node)._replace(
        age_ms=node.sync.assurance.age_ms(now),  # the time since peers last confirmed that we are current
        # The unreached validators are a quorum, so they could decide blocks without our noticing.
        misses_quorum=0 < quorum <= sum(weight for voter, weight in seats.items() if voter not in reached),
        now=now,
        safe=safe.number,  # the last final block or, in proof of work, one a few blocks below the head
        # The end of the second that the block's timestamp names, converted from the wall clock to the node's clock.
        safe_made_at=now - time_of_day(node.chain, now) + (safe.timestamp + 1) * SECOND,
        is_outrun=_is_outrun(node, seats),
    )


def _is_outrun(node: Node, seats: Mapping[bytes, int]) -> bool:
    """Return whether the validators that show a later term outweigh what may be Byzantine, or the other linked ones."""
    ahead = () if node.terms is None else node.terms.peers_ahead(node.chain.finalized.number)
    weight = sum(seats.get(peer, 0) for peer in ahead)
    linked = sum(seats.get(peer, 0) for peer in node.links)
    return weight > 0 and weight > min((sum(seats.values()) - 1) // BYZANTINE_DIVISOR, linked - weight)


def _heights_of(node: Node) -> HeightEvidence:
    """Estimate the chain's height in three grades, `known` <= `believed` <= `claimed`.

    `known` rests on sync, the operator or enough validators. `claimed` also accepts a height that all peers claim.
    `believed` accepts that only while none of them has failed to show its headers.
    """
    first, head, links, own_weight = node.chain.first, node.chain.head.number, node.links, node.sync.weight
    voters = node.engine.validators() if node.engine.needs_certificate else ()
    report, seats = _report_and_seats(node, voters)
    # `awaited` is the operator's trusted block, until it is final here.
    known = max(head, node.sync.known_height(), 0 if node.awaited is None else node.awaited.number)
    if node.signs and node.node_id in voters:
        other_seats = sum(seats.values()) - seats.get(node.node_id, 0)
        # If no block can be decided without this node, the peers' claims are irrelevant. With committees drawn by lot
        # (`draws`), the seats do not show that.
        if len(voters) == 1 or (not report.draws and other_seats < report.quorum):
            return HeightEvidence(first, head, known, believed=known, claimed=known, is_indispensable=True)
    statuses = {peer: status for peer in links if (status := links.status(peer)) is not None}
    heights = {peer: status.height if status.weight > own_weight else 0 for peer, status in statuses.items()}
    # `claimed` is the height that all peers claim to have reached; 0 if one of them is not ahead of us.
    vouched, claimed = _vouched_height(heights, seats), min(heights.values(), default=0)
    agreed = claimed if all(map(node.sync.is_unrefuted, statuses)) else 0
    # We are behind, and all peers that are ahead have pruned the block that we need next.
    is_pruned_away = max(vouched, agreed) > head and _lowest_unpruned(node) > head + 1
    known = max(known, vouched)
    # The arguments after `known` are `believed`, `claimed` and `is_heard`.
    return HeightEvidence(first, head, known, max(known, agreed), max(known, claimed), bool(statuses), is_pruned_away)


def _vouched_height(heights: Mapping[bytes, int], seats: Mapping[bytes, int]) -> int:
    """Return the greatest height claimed by validators with more seats than may be Byzantine; 0 if there is none.

    At least two validators must claim it, unless the chain has only one.
    """
    tolerated, vouching = (sum(seats.values()) - 1) // BYZANTINE_DIVISOR, 0
    claims = sorted(((height, seats[peer]) for peer, height in heights.items() if peer in seats), reverse=True)
    for count, (height, weight) in enumerate(claims, 1):
        vouching += weight
        if vouching > tolerated and count >= min(2, len(seats)):
            return height
    return 0


def _report_of(engine: Engine, base: int) -> HealthReport:
    """Return the engine's report for the term above block `base`."""
    own_report = optional_members(engine).health_report
    if own_report is not None:
        return own_report()
    return _report_from_status(engine.status(), base) if engine.needs_certificate else HealthReport(patience=None)


def _report_from_status(status: Mapping[str, Any], base: int) -> HealthReport:
    """Derive the report of a custom engine without `health_report` from the keys of its status.

    The keys are those of the built-in engines' `status()`, and a missing flag shows no problem. "replica" is the node's
    number in a fixed committee, so an engine without that key is taken to draw its committees by lot.
    """
    fields = status.get("inner") or status  # if one engine wraps another, the inner one votes
    listed = fields.get("weights") or fields.get("seats")  # if a dict, its keys are node ids in hex, with 0x
    seats = {bytes.fromhex(key[2:]): count for key, count in listed.items()} if isinstance(listed, dict) else None
    turn = _leader_changes(fields, base)
    return HealthReport(
        quorum=fields.get("quorum", 0),
        seats=seats,
        draws="replica" not in fields,
        leaders_given_up=turn.given_up,
        counted_from=turn.term,  # a block height, despite its name
        stands_aside=fields.get("active") is False,
        mines_slowly=status.get("current") is False,
        is_forked=status.get("forked") is True,
    )


def _leader_changes(fields: Mapping[str, Any], base: int) -> LeaderChanges:
    """Count the leaders abandoned in the term above block `base`: views, iterations without a block, or rounds."""
    if "dummies" in fields:
        # Simplex has one leader per iteration. Of the iterations up to "final_iteration", `final - base` made a block
        # and the rest failed. "dummies" lists further skipped iterations.
        return LeaderChanges(base, fields["final_iteration"] - (fields["final"] - base) + len(fields["dummies"]))
    if "turns_lost" in fields:
        return LeaderChanges(base, fields["turns_lost"])
    if "round" in fields:  # rounds are counted anew at each height
        return LeaderChanges(fields["height"], fields["round"])
    return LeaderChanges(base, fields.get("view", 0))
