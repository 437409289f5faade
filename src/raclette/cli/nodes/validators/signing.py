"""The steps of an approval or its withdrawal: read the terms, show the record, ask, sign, submit, optionally wait."""

import asyncio
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from raclette.cli.command_horizon import command_horizon
from raclette.cli.connection import at_node
from raclette.cli.formatting import format_utc
from raclette.cli.nodes.validators.changes import Change, is_in_effect
from raclette.cli.nodes.validators.display import (
    ID_DIGITS,
    INACTIVE,
    SYNCING,
    UNCONFIRMED,
    UNDER_WAY,
    listed,
    names_of,
    progress,
    proposal_lines,
    say,
    set_lines,
    short_id,
    warnings_about,
    withdrawal_warning,
)
from raclette.cli.nodes.validators.renewals import check_renewal
from raclette.cli.output import errors, fail, print_json
from raclette.cli.prompts import confirm
from raclette.cli.signing_commands import warn_of_doubt
from raclette.live.addresses import host_and_port, parse_host_port
from raclette.live.config import NodeConfigFile, load_config
from raclette.live.keyfile import load_key
from raclette.live.open_database import read_genesis
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.signing import Ed25519Signer
from raclette.protocols.terms import RULES_KNOWN, Approval, Approvals, Term, TermRecord, Terms, approve, withdraw
from raclette.protocols.terms.approvals import DRIFT_S
from raclette.protocols.terms.history import seats_of
from raclette.rpc.methods.terms import describe_record
from raclette.version import VERSION
from raclette.wallet.client import RpcClient
from raclette.wallet.rpc_errors import RpcError
from raclette.wallet.terms import Standing, TermReader

# Seconds between two looks at the node.
LOOK_S = 0.2
# Seconds for which blocks, or the proposal to approve, may still be on their way to the node.
LAG_S = 3.0
# Seconds in which a renewed validator gets the border and tells its peers that it signs, even if one status is lost.
REPORT_S = 8.0
# Digits of an id that name a past change. Fewer could by chance be those of a proposal that has expired.
PAST_ID_DIGITS = 4
# Seconds after a change in which an approval without an id can be one that has come after the quorum.
LATE_APPROVAL_S = 600


def load_settings(config: Path | None) -> NodeConfigFile:
    """Load a node's configuration; without a file the environment's. Raises ConfigError."""
    settings = load_config(NodeConfigFile, config)
    if config is None and not (settings.key_path.exists() and settings.node.genesis.exists()):
        raise ConfigError("--config is missing; accepted: the node.toml of your node, which names its key and genesis")
    return settings


def rpc_of(settings: NodeConfigFile) -> str:
    """Return the URL of the configured node. Raises ConfigError."""
    host, port = parse_host_port(settings.rpc.listen)
    if not settings.rpc.enabled or not port:
        raise ConfigError("the configuration has no fixed RPC port; name any node of the chain with --rpc")
    return "http://" + host_and_port({"0.0.0.0": "127.0.0.1", "::": "::1"}.get(host, host), port)


def reader_of(settings: NodeConfigFile) -> TermReader:
    """Return a reader of the configured chain. Raises ConfigError, Refused ("no-terms")."""
    return TermReader(read_genesis(settings.node.genesis), settings.node.data_dir)


def is_inactive_member(settings: NodeConfigFile, *records: TermRecord) -> bool:
    """Return whether one of the records names the configured node, although that only follows."""
    if settings.node.active or not settings.key_path.exists():
        return False
    own = Ed25519Signer(load_key(settings.key_path)).public_key
    return any(own in record.validators for record in records)


@dataclass
class Signing:
    """One operator's approval, with the key of `config`, at the node at `rpc` (default: that of `config`)."""

    config: Path | None
    rpc: str | None
    yes: bool
    wait: bool
    json: bool

    def __post_init__(self) -> None:
        self._settings = load_settings(self.config)
        self._reader = reader_of(self._settings)
        self._signer = Ed25519Signer(load_key(self._settings.key_path))
        self._url = self.rpc or rpc_of(self._settings)
        self._warnings: list[str] = []

    def change(self, wanted: Change) -> None:
        """Approve a change and report the outcome."""
        standing = self._read_current(awaits_proposal=False)
        self._run(standing, wanted.record(standing.terms), "the change")

    def approve(self, prefix: str) -> None:
        """Approve the open proposal whose id begins with `prefix`, and report the outcome."""
        standing, digits = self._read_current(awaits_proposal=True), prefix.lower().removeprefix("0x")
        found = [one.approvals for one in standing.proposals if one.record.hash.hex().startswith(digits)]
        if len(found) > 1:
            ids = ", ".join(short_id(one.record.hash.hex()) for one in found)
            raise ConfigError(f"{len(found)} proposals are open: name one of {ids}; `raclette validators` shows them")
        if not found and not digits and _means_last_change(standing):
            named = _last_change(standing.terms.current)
            if self.json:
                self._warnings.append(f"no proposal is open, so this approval is taken to mean {named}")
            self._run(standing, None, f"{named},")
            return
        if not found:
            _check_in_effect(standing.terms, digits)
        if found and self.yes and len(digits) < ID_DIGITS and self._signer.public_key not in found[0].signers:
            self._warnings += _check_unseen(standing.terms.current, found[0])
        self._run(standing, found[0].record if found else None, "that proposal")

    def withdraw(self) -> None:
        """Withdraw this validator's approvals and report the outcome."""
        standing, own = self._read_current(awaits_proposal=False), self._signer.public_key
        term, earlier = standing.terms.current, self._own_approvals(standing)
        if own not in term.record.validators:
            newcomer = "a new validator's node approves by itself, unless it has active = false"
            raise Refused("no-validator", f"0x{own.hex()} is no validator of this term; {newcomer}")
        if not earlier:
            why = "it has expired or was withdrawn, its term has begun, or there was none"
            raise Refused("no-approval", f"the node holds no approval of yours for term {term.number + 1}: {why}")
        record = earlier[0][0]
        if any(not term.shortfall(one.record, one.approvals.signers) for one in standing.proposals):
            self._warnings.append(UNDER_WAY)
        for other, _ in earlier:
            self._say(*proposal_lines(standing.described(), describe_record(term, other), "0x" + other.hash.hex()))
        self._say(*(f"warning: {warning}" for warning in self._warnings))
        if not self.yes:
            confirm(f"Withdraw the approval of validator 0x{own.hex()}?")
        # Dated a second back if possible, so that a new approval can follow at once.
        self._submit("raclette_withdraw", withdraw(record, self._signer, _date_after(earlier, int(time.time()) - 1)))
        standing = self._read()
        if standing.terms.current.number >= record.number:
            fail(f"too late: term {record.number} has begun; another change can revert it")
        lacks = _shortfall(standing, record)
        if unreached := withdrawal_warning(standing):
            self._warnings.append(unreached)
            self._say(f"warning: {unreached}")
        rest = "The proposal is no longer open here." if lacks is None else progress(lacks)
        self._report(standing, record, "withdrawn", f"Withdrawn at this node. {rest}")
        if not unreached and term.committee.size > 1:
            self._say(UNCONFIRMED)

    def _own_approvals(self, standing: Standing) -> list[tuple[TermRecord, Approval]]:
        own = self._signer.public_key
        return [(one.record, mine) for one in standing.proposals for mine in one.approvals.signed if mine.signer == own]

    def _submit(self, method: str, signed: Approvals) -> None:
        try:
            at_node(self._url, lambda client: client.call(method, "0x" + signed.encode().hex()))
        except RpcError as error:
            if error.is_unknown_method:
                raise Refused("too-old", f"the node at {self._url} is too old for {method}: upgrade it") from None
            if error.data != {"reason": "approval-term"}:  # else the term has ended meanwhile
                raise

    def _read_current(self, *, awaits_proposal: bool) -> Standing:
        standing = self._read(lambda seen: not seen.is_syncing and (bool(seen.proposals) or not awaits_proposal), LAG_S)
        warn_of_doubt()  # before the operator decides, and before a wait without an end
        if standing.terms.current.problem:
            raise Refused("stopped", standing.terms.current.problem)
        return standing

    def _run(self, standing: Standing, record: TermRecord | None, done: str) -> None:
        """Approve the record; without one, report that `done` is in effect."""
        if record is None:
            self._warnings += [SYNCING] * standing.is_syncing
            self._say(*(f"warning: {warning}" for warning in self._warnings))
            self._report(standing, None, "already", f"Nothing to sign: {done} is already in effect.")
            return
        is_signed = self._sign(standing, record)
        standing = self._read()
        if self.wait:
            standing = self._await_border(standing, record)
        self._conclude(standing, record, is_signed)

    def _say(self, *lines: str) -> None:
        say(*lines, to=errors) if self.json else say(*lines)

    def _read(self, until: Callable[[Standing], bool] = bool, seconds: float = 0) -> Standing:
        """Return the node's terms as soon as they fulfil `until`, or after `seconds`."""

        async def read(client: RpcClient) -> Standing:
            deadline = time.monotonic() + seconds
            while not until(standing := await self._reader.read(client)) and time.monotonic() < deadline:
                await asyncio.sleep(LOOK_S)
            return standing

        return at_node(self._url, read)

    def _sign(self, standing: Standing, record: TermRecord) -> bool:
        """Show the record, ask, and submit the approval; return False for a newcomer, whose node approves."""
        term, own = standing.terms.current, self._signer.public_key
        _check_upgraded(standing, record)
        self._warnings += check_renewal(standing, record)
        if own in term.newcomers(record):
            if not self._settings.node.active:
                raise ConfigError(INACTIVE)
            return False
        if own not in term.record.validators:
            raise Refused("no-validator", f"0x{own.hex()} ({self._settings.key_path}) is no validator of this term")
        earlier = self._own_approvals(standing)
        self._warnings += [*warnings_about(standing, record), *[INACTIVE] * is_inactive_member(self._settings, record)]
        self._warnings += [
            f"this replaces your approval of proposal {short_id(other.hash.hex())}"
            for other, _ in earlier
            if other != record
        ]
        described = describe_record(term, record, standing.silent)
        self._say(
            *proposal_lines(standing.described(), described, "0x" + record.hash.hex()),
            *(f"warning: {warning}" for warning in self._warnings),
        )
        if not self.yes:
            confirm(f"Sign this as validator 0x{own.hex()}?")
        self._submit("raclette_approve", approve(record, self._signer, _date_after(earlier, int(time.time()))))
        return True

    def _await_border(self, standing: Standing, record: TermRecord) -> Standing:
        """Report each step of the proposal until its term has begun or it is no longer open."""
        while (lacks := _shortfall(standing, record)) is not None:
            self._say(progress(lacks))
            standing = self._read(lambda seen: _shortfall(seen, record) != lacks, float("inf"))
        return standing

    def _await_renewed(self, standing: Standing, renewed: set[bytes]) -> Standing:
        """Give the `renewed` validators time to report that they sign, and warn of those that do not."""
        if not renewed.isdisjoint(standing.silent):
            standing = self._read(lambda seen: renewed.isdisjoint(seen.silent), REPORT_S)
        for node_id in sorted(renewed.intersection(standing.silent)):
            warning = f"the renewed validator 0x{node_id.hex()} does not sign yet: see `raclette status` there"
            self._warnings.append(warning)
            self._say(f"warning: {warning}")
        return standing

    def _conclude(self, standing: Standing, record: TermRecord, is_signed: bool) -> None:
        terms, lacks = standing.terms.all, _shortfall(standing, record)
        done = "Approved." if is_signed else "Nothing to sign: a new validator's node approves by itself."
        if len(terms) > record.number:
            if not is_in_effect(record, terms[record.number].record):
                fail(f"another proposal has begun term {record.number}; repeat the command if it is still needed")
            standing = self._await_renewed(standing, set(terms[record.number - 1].renewed(record)))
            self._report(standing, record, "changed", f"{done} The change is in effect.")
        elif lacks is None and (is_signed or self.wait):
            fail(
                "the proposal is not open at this node: its approvals have expired or were replaced, or there are none"
            )
        else:
            self._report(standing, record, "pending", done if lacks is None else f"{done} {progress(lacks)}")

    def _report(self, standing: Standing, record: TermRecord | None, status: str, text: str) -> None:
        said = standing.described()
        if self.json:
            proposal = None if record is None else record.hash
            print_json(said | {"status": status, "proposal": proposal, "warnings": self._warnings})
            return
        say(text)
        if status == "withdrawn":
            return
        if status != "pending":
            say(f"Term {said['term']}:", *set_lines(said, names_of(said)))
        if record is not None and standing.terms.all[record.number - 1].record.seats.keys() - record.validators:
            say(f"Keep removed validators running until term {record.number} has a final block.")


def _date_after(earlier: list[tuple[TermRecord, Approval]], now: int) -> int:
    """Return the first second from `now` on that outranks the approvals; those dated ahead rank lowest (TERM-12)."""
    return max([now, *(mine.issued + 1 for _, mine in earlier if mine.issued <= now + DRIFT_S)])


def _shortfall(standing: Standing, record: TermRecord) -> str | None:
    """Return what the record's proposal lacks; None if it is not open."""
    return next((one.shortfall for one in standing.proposals if one.record == record), None)


def _means_last_change(standing: Standing) -> bool:
    """Return whether approvals have just begun the term, and a current node has seen no proposal since."""
    term = standing.terms.current
    if term.border is None or term.border.is_reset or command_horizon().doubted is not None:
        return False
    return standing.has_seen_proposal is False and abs(time.time() - term.base.timestamp) < LATE_APPROVAL_S


def _last_change(term: Term) -> str:
    return f"the last change, {short_id(term.record.hash.hex())} of {format_utc(term.base.timestamp)}"


def _check_in_effect(terms: Terms, digits: str) -> None:
    """Raise Refused unless `digits` begin the id of a past proposal whose change is still in effect."""
    current, candidates = terms.current, terms.all[1:] if len(digits) >= PAST_ID_DIGITS else ()
    begun = [term.record for term in candidates if term.record.hash.hex().startswith(digits)]
    if any(is_in_effect(record, current.record) for record in begun):
        return
    cause = "it may have expired, been withdrawn, or not have reached this node"
    if begun:
        cause = f"it began term {begun[-1].number}, and a later change has replaced it"
    elif current.border is not None and not current.border.is_reset:
        cause = f"{_last_change(current)}, began term {current.number}; if you mean another, {cause}"
    start = "`raclette validators add`, `remove`, `replace` or `change` makes one"
    raise Refused("no-proposal", f"no proposal {f'0x{digits} ' if digits else ''}is open: {cause}; {start}")


def _check_unseen(term: Term, approvals: Approvals) -> list[str]:
    """Return the warnings about signing a proposal unseen, if its approvers may all be Byzantine.

    Raises Refused if it would let them control or stop the chain.
    """
    record, signers = approvals.record, approvals.signers
    seats, committee = seats_of(term.committee, signers), term.committee_of(record)
    if seats > term.committee.faults:
        return []
    few = f"only {seats} of {term.committee.seats} seats have approved this proposal"
    unchanged = term.record.settings, term.settings_for(record.seats)
    if seats_of(committee, {*signers, *term.newcomers(record)}) >= committee.quorum:
        risk = "it gives them and its new validators a quorum"
    elif record.settings not in unchanged or record.rules != term.record.rules:
        risk = "it changes parameters or rules"
    else:
        return [f"{few}, and --yes signs it unseen; give its id to be sure of what you sign"]
    raise Refused("unseen", f"{few}, and {risk}; check it with `raclette validators`, and give its id or omit --yes")


def _check_upgraded(standing: Standing, record: TermRecord) -> None:
    """Raise Refused if this release cannot follow the record, or validators run a release without terms.

    Those that leave may, if the others are a quorum: a stolen key must not prevent its removal by claiming to be old.
    """
    if record.rules > RULES_KNOWN:
        known = f"release {VERSION} knows rules up to {RULES_KNOWN}"
        raise Refused("rules-unknown", f"rules {record.rules} would stop this node: {known}; upgrade first")
    current = standing.terms.current.committee
    old = {node_id: node for node_id, node in standing.nodes.items() if not node.rules}
    has_quorum = seats_of(current, current.numbers.keys() - old) >= current.quorum
    needed = record.validators if has_quorum else (*record.validators, *current.ids)
    if blocking := [node for node_id, node in old.items() if node_id in needed]:
        cause = "these validators are too old for validator changes"
        raise Refused("too-old", f"{cause}; upgrade or remove them: {listed(blocking)}")
