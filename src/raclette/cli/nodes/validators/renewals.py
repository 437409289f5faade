"""Checks a renewal before an operator signs it with `raclette validators`.

A validator that has lost its stored votes stops signing (it is *silent*), and shows a *code* that identifies its new
database. A *renewal* lets it sign again: the validators approve a *record*, the definition of their next *term*, whose
parameter `renewal` has that code. `code.seat` is the start of the validator's node id. Elsewhere, *seats* are units of
voting weight. A `Standing` is what one node reports about terms, proposals and its peers.
"""

import re
from collections.abc import Iterator, Sequence

from raclette.cli.nodes.validators.display import format_nodes
from raclette.primitives.errors import ConfigError, Refused
from raclette.protocols.terms import TermRecord, Terms
from raclette.protocols.terms.history import seats_of
from raclette.protocols.terms.renewals import CODE_PATTERN, Code, codes_in
from raclette.wallet.terms import KnownNode, Standing

# The first release that knows the parameter `renewal`, and the first in which a database stops signing once a renewal
# has named another database for its key.
RENEWALS_SINCE, SEATS_SINCE = (0, 14), (0, 16)
COPY_ADVICE = "copy it from `raclette status` at the node that has lost its voting record"


def parse_code(text: str) -> Code:
    """Parse the code of a renewal. Raises ConfigError."""
    if not re.fullmatch(CODE_PATTERN, text.lower()):
        raise ConfigError(f"{text!r:.80} is not a renewal code (the letter r and 56 hexadecimal digits); {COPY_ADVICE}")
    if not (codes := codes_in(text.lower())):
        raise ConfigError(f"the code {text} has a wrong checksum, so a digit is mistyped; {COPY_ADVICE}")
    return codes[0]


def parse_renewal(texts: Sequence[str]) -> str:
    """Return the parameter `renewal`, which is the same for any order of the codes. Raises ConfigError."""
    return ",".join(sorted({parse_code(text).text for text in texts}))


def check_renewal(standing: Standing, record: TermRecord) -> list[str]:
    """Return the warnings about the record's renewal, whichever command has made it. Raises ConfigError, Refused."""
    renewal, current_renewal = (each.parameters.get("renewal") for each in (record, standing.terms.current.record))
    if renewal == current_renewal:
        return []
    warnings = []
    for code in (parse_code(match[0]) for match in re.finditer(CODE_PATTERN, str(renewal))):
        if code.seat:
            _check_code(standing.terms, record, code)
        else:
            warnings.append(
                f"the code {code.text} is from release 0.14 or 0.15: it has no checksum and shuts out no machine, so "
                "the replaced one signs again if it returns; an upgraded node shows a code that prevents this"
            )
    if any(code.seat for code in record.codes):
        warnings.append(f"a replaced machine that runs a release before {_dotted(SEATS_SINCE)} can still sign")
    return [*warnings, *_check_first_renewal(standing, record)] if current_renewal is None else warnings


def _check_code(terms: Terms, record: TermRecord, code: Code) -> None:
    """Raise ConfigError unless the code names a validator, is its only code in the record, and is not outdated."""
    seat = f"0x{code.seat.hex()}…"
    if not any(map(code.names, record.validators)):
        raise ConfigError(
            f"the renewal code {code.text} belongs to node {seat}, which is not a validator; see `raclette validators`"
        )
    if any(other.seat == code.seat and other != code for other in record.codes):
        raise ConfigError(
            f"two renewal codes belong to validator {seat}; give only the code of the machine that should sign"
        )
    # This validator's codes in all terms so far, oldest first.
    used = [other for term in terms.all for other in term.record.codes if other.seat == code.seat]
    if code in used and code != used[-1]:
        raise ConfigError(
            f"a later renewal of validator {seat} has replaced the renewal code {code.text}; {COPY_ADVICE}"
        )


def _check_first_renewal(standing: Standing, record: TermRecord) -> Iterator[str]:
    """Yield the warning about a chain's first renewal, which earlier releases cannot follow (TERM-54).

    Raises Refused unless a quorum of the record's seats is known to understand it.
    """
    release, committee = f"release {_dotted(RENEWALS_SINCE)}", standing.terms.current.committee_of(record)
    outdated = {node_id: node for node_id, node in standing.nodes.items() if not _knows_renewals(node)}
    signing = standing.nodes.keys() - set(standing.silent)
    signing_seats = seats_of(committee, signing)
    # If too few signing validators understand renewals, blame the outdated ones, or else the unreachable ones.
    if seats_of(committee, signing - outdated.keys()) < committee.quorum:
        if blocking := [node for node_id, node in outdated.items() if node_id in record.validators]:
            needs = f"a renewal needs {release} at a quorum of the validators: upgrade {format_nodes(blocking)}"
            instead = ", or give the validator a new key with `raclette validators replace`"
            raise Refused("too-old", needs + instead if signing_seats >= committee.quorum else needs)
        if unknown := ["0x" + node_id.hex() for node_id in record.validators if node_id not in standing.nodes]:
            raise Refused(
                "unknown-release",
                f"a renewal needs {committee.quorum} of the {committee.seats} seats (validators' votes) to sign, and "
                f"this node reaches {signing_seats} that do; it has no connection to {', '.join(unknown)}: start those "
                "validators, or ask another node with --rpc; if they are permanently lost, see "
                "`raclette docs change-validators#recover-from-a-lost-quorum`",
            )
    warning = f"nodes and verifying wallets before {release} stop at this term until they are upgraded"
    yield f"{warning}: {format_nodes([*outdated.values()])}" if outdated else warning


def _knows_renewals(node: KnownNode) -> bool:
    release = re.match(r"([0-9]{1,9})\.([0-9]{1,9})\.", node.version)
    return release is not None and tuple(map(int, release.groups())) >= RENEWALS_SINCE


def _dotted(release: tuple[int, int]) -> str:
    return ".".join(map(str, release))
