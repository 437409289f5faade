"""Runner of Ethereum's blockchain tests, which check our EVM against each block's gas used and state root.

A test (*fixture*) is JSON with the genesis accounts ("pre"), the hard fork ("network") and RLP-encoded "blocks", which
may form several branches. For each block, `_run` creates a *machine* (an EVM interpreter) on the parent's state.
`_execute` runs the transactions, and `_finish_block` pays rewards and withdrawals.

An invalid block has an "expectException". If that blames a transaction, we must produce a matching *refusal*: a string
such as "nonce-too-low". Other invalid blocks (a wrong difficulty, say) are skipped, as headers are not validated here.
"""

import re
from collections.abc import Iterator
from functools import partial
from typing import Any, NamedTuple

from raclette.chain.transaction import decode_authored
from raclette.lab.ethereum.reading import FORKS, Json, blob_base_fee, hex_to_bytes, state_of
from raclette.lab.ethereum.state import MemoryState
from raclette.lab.ethereum.stored_state import StoredState
from raclette.lab.ethereum.verdict import Case, difference, refusal_mismatch
from raclette.ledgers.evm.contract import Environment, Machine, Refusal
from raclette.ledgers.evm.envelope import message_of, types_of
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.machines import MachineFactory
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.hashing import keccak256

_ETHER, _GWEI = 10**18, 10**9
# Transition networks switch forks at a height, at a time, or at the first block without difficulty.
_TRANSITION = re.compile(r"(?P<before>\w+)To(?P<after>\w+)At(?P<what>Time|Diff)?(?P<when>\w+)")
_BEACON_ROOTS = hex_to_bytes("000f3df6d732807ef1319fb7b8bb8522d0beac02")  # EIP-4788
# System contracts for block hashes (EIP-2935), and for requests (EIP-7002, EIP-7251). The second half of each tuple
# has their addresses in a draft of Prague, which a few fixtures use. All are called, since a system call to an address
# without code does nothing.
_BLOCK_HASHES = (
    hex_to_bytes("0000f90827f1c53a10cb7a02335b175320002935"),
    hex_to_bytes("0f792be4b0c0cb4dae440ef133e90c0ecd48cccc"),
)
_REQUESTS = (
    hex_to_bytes("00000961ef480eb55e80d19ad83579a64c007002"),
    hex_to_bytes("0000bbddc7ce488642fb579f8b00f3a590007251"),
    hex_to_bytes("0c15f14308530b7cdb8460094bbb9cc28b9aaaaa"),
    hex_to_bytes("00431f263ce400f4455c2dcf564e53007ca4bbbb"),
)


class _Header(NamedTuple):
    """The fields of a header that matter here."""

    hash: bytes
    parent: bytes
    beneficiary: bytes
    state_root: bytes
    difficulty: int
    number: int
    gas_limit: int
    gas_used: int
    timestamp: int
    random: bytes  # the mix hash, which is PREVRANDAO since the merge
    base_fee: int
    excess_blob_gas: int
    beacon_root: bytes


class _ChainState(NamedTuple):
    """The state after a valid block, and the hashes of its branch by height, from genesis to the block itself."""

    state: MemoryState
    hashes: tuple[bytes, ...]


def block_cases(name: str, test: Json) -> Iterator[Case]:
    """Yield one case for the whole chain: its name, the function that runs it on a given EVM, and its fork."""
    yield Case(f"{name} {test['network']}", partial(_run, test), test["network"])


def _run(test: Json, make_machine: MachineFactory) -> str | None:
    """Execute each block on its parent's state; return the first mismatch with the fixture, or None."""
    genesis = hex_to_bytes(test["genesisBlockHeader"]["hash"])
    by_hash = {genesis: _ChainState(state_of(test["pre"]), (genesis,))}
    for index, block in enumerate(test["blocks"]):
        expected_exception = block.get("expectException")
        if expected_exception and "TransactionException" not in expected_exception:
            continue
        fields: list[Any] = rlp.decode_list(hex_to_bytes(block["rlp"]))
        header_fields, transactions, uncles, *withdrawals = fields
        header = _parse_header(header_fields)
        parent = by_hash[header.parent]
        state = parent.state.copy()
        state.block_hash = parent.hashes.__getitem__  # height -> hash, for BLOCKHASH
        fork = _fork_at(test["network"], header)
        # The state is kept twice: `state` in plain memory, and `stored` in a node's storage format. The machine reads
        # `stored` and only collects its changes. Applied to either copy, they must give the header's root.
        stored = StoredState(state)
        machine = make_machine(fork, _environment(header, fork, test), stored.reader)
        refusal, gas_used = _execute(machine, fork, header, transactions)
        error = refusal_mismatch(refusal, expected_exception)
        if error is None and refusal is None:  # valid, as expected; a rightly refused block leaves no state
            _finish_block(machine, fork, header, uncles, withdrawals)
            changes = machine.changes()
            state.apply(changes)
            by_hash[header.hash] = _ChainState(state, (*parent.hashes, header.hash))
            if gas_used != header.gas_used:
                error = f"{gas_used} gas used instead of {header.gas_used}"
            elif state.root() != header.state_root:
                # `difference` names the wrong accounts, but the fixture lists accounts only for its final head.
                is_last = header.hash == hex_to_bytes(test["lastblockhash"])
                error = f"wrong state root: {difference(state, test.get('postState') if is_last else None)}"
            else:
                error = stored.write_and_compare(changes, header.state_root)
        if error is not None:
            return f"block {index}: {error}"
    return None


def _parse_header(fields: list[Any]) -> _Header:
    """Parse a header's RLP fields. Those that its fork does not have yet are empty or 0."""

    def bytes_at(index: int) -> bytes:
        return fields[index] if index < len(fields) else b""

    def number_at(index: int) -> int:
        return int.from_bytes(bytes_at(index))

    return _Header(
        hash=keccak256(rlp.encode(fields)),
        parent=bytes_at(0),
        beneficiary=bytes_at(2),
        state_root=bytes_at(3),
        difficulty=number_at(7),
        number=number_at(8),
        gas_limit=number_at(9),
        gas_used=number_at(10),
        timestamp=number_at(11),
        random=bytes_at(13),
        base_fee=number_at(15),
        excess_blob_gas=number_at(18),
        beacon_root=bytes_at(19),
    )


def _fork_at(network: str, header: _Header) -> Fork:
    """Return the block's fork on a network such as "Cancun" or "ShanghaiToCancunAtTime15k"."""
    transition = _TRANSITION.fullmatch(network)
    if transition is None:
        return FORKS[network]
    if transition["what"] == "Diff":
        is_after = not header.difficulty
    else:
        reached = header.timestamp if transition["what"] else header.number  # "Time", or None for a height
        is_after = reached >= int(transition["when"].replace("k", "000"))
    return FORKS[transition["after"] if is_after else transition["before"]]


def _environment(header: _Header, fork: Fork, test: Json) -> Environment:
    schedule = test.get("config", {}).get("blobSchedule", {})  # the parameters of blob fees, by fork
    return Environment(
        number=header.number,
        timestamp=header.timestamp,
        beneficiary=header.beneficiary,
        gas_limit=header.gas_limit,
        base_fee=header.base_fee,
        random=header.random,
        difficulty=header.difficulty,
        blob_base_fee=blob_base_fee(header.excess_blob_gas, fork.name.capitalize(), schedule),
    )


def _execute(machine: Machine, fork: Fork, header: _Header, transactions: list[Any]) -> tuple[Refusal | None, int]:
    """Run the opening system calls and the transactions; return (first refusal or None, gas used before it)."""
    if fork >= Fork.CANCUN:
        machine.system_call(_BEACON_ROOTS, header.beacon_root)
    if fork >= Fork.PRAGUE:
        for contract in _BLOCK_HASHES:
            machine.system_call(contract, header.parent)
    gas_used = 0
    for item in transactions:
        # A typed transaction is embedded as bytes, a legacy one as a list.
        raw = item if isinstance(item, bytes) else rlp.encode(item)
        try:
            # Also recovers the sender. A signature may lack a chain id (EIP-155); a high s is invalid since EIP-2.
            _, sender, transaction = decode_authored(
                raw, chain_id=1, allow_unprotected=True, allow_high_s=fork < Fork.HOMESTEAD, types=types_of(fork)
            )
        except (DecodeError, Refused) as refused:
            return refused.reason, gas_used
        result = machine.transact(message_of(sender, transaction))
        if isinstance(result, Refusal):
            return result, gas_used
        gas_used += result.gas_used
    return None, gas_used


def _finish_block(machine: Machine, fork: Fork, header: _Header, uncles: list[Any], withdrawals: list[Any]) -> None:
    """Pay rewards and withdrawals, and make the system calls that end a block.

    `withdrawals` is empty before Shanghai. Later its only item is the list of (index, validator, address, gwei).
    """
    if fork < Fork.PARIS:
        # Mining rewards (Yellow Paper, 11.3; EIP-649, EIP-1234). An uncle earns 1/8 less for each block of its age.
        reward = (5 if fork < Fork.BYZANTIUM else 3 if fork < Fork.CONSTANTINOPLE else 2) * _ETHER
        for uncle in map(_parse_header, uncles):
            machine.credit(uncle.beneficiary, reward * (8 + uncle.number - header.number) // 8)
        machine.credit(header.beneficiary, reward + len(uncles) * reward // 32)
    for _, _, address, amount in withdrawals[0] if withdrawals else ():
        machine.credit(address, int.from_bytes(amount) * _GWEI)  # EIP-4895
    if fork >= Fork.PRAGUE:
        for contract in _REQUESTS:
            machine.system_call(contract, b"")
