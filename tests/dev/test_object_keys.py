"""Tests that the keys of every object in an RPC parameter match in any letter case, on nodes and development chains."""

import copy
from contextlib import suppress

import pytest
from dev_world import World
from fork_world import Between, continued

from raclette.dev.backend import DevBackend
from raclette.dev.chain import DevChain
from raclette.dev.rpc_table import Plan, make_genesis, methods_of
from raclette.rpc.errors import RpcError
from raclette.rpc.logs import read_wanted
from raclette.rpc.parameter_types import read_object

ADDRESS, WORD = "0x" + "ab" * 20, "0x" + "cd" * 32
SIGNED = {"chainId": "0x1", "address": ADDRESS, "nonce": "0x2", "yParity": "0x1", "r": "0x3", "s": "0x4"}
CALL = {
    "from": ADDRESS,
    "to": ADDRESS,
    "maxFeePerGas": "0x5",
    "data": "0x06",
    "accessList": [{"address": ADDRESS, "storageKeys": [WORD]}],
    "authorizationList": [SIGNED],
    "blobVersionedHashes": [WORD],
}
BLOCKS = [{"blockNumber": "0x1"}, {"blockHash": WORD, "requireCanonical": True}]
ACCOUNTS = {ADDRESS: {"balance": "0x1", "stateDiff": {WORD: WORD}}, "0x" + "00" * 20: {"state": {WORD: WORD}}}
BLOCK_FIELDS = {"gasLimit": "0x1", "feeRecipient": ADDRESS}
OVERRIDES = {"stateOverrides": ACCOUNTS, "blockOverrides": BLOCK_FIELDS}
LOGS = {"address": ADDRESS, "topics": [WORD]}
TRACERS = [
    {"enableMemory": True, "limit": 3},
    {"tracer": "callTracer", "tracerConfig": {"onlyTopCall": True}},
    {"tracer": "prestateTracer", "tracerConfig": {"diffMode": True}},
    {"tracer": "flatCallTracer", "tracerConfig": {"includePrecompiles": True}},
]
FORKING = {"jsonRpcUrl": "http://127.0.0.1:1", "blockNumber": 3}
# By the name of each parameter type that reads objects.
SAMPLES = {
    "accounts": [ACCOUNTS],
    "attributes": [{"timestamp": "0x1", "suggestedFeeRecipient": ADDRESS, "prevRandao": WORD, "withdrawals": []}],
    "block": BLOCKS,
    "block fields": [BLOCK_FIELDS],
    "call": [CALL],
    "forking": [FORKING, {"forking": FORKING}],
    "height": BLOCKS,
    "known block": BLOCKS,
    "log options": [{"logCount": 2}, {"blockCount": 2}],
    "plan": [{"blockStateCalls": [{"calls": [CALL], **OVERRIDES}], "traceTransfers": True}],
    "search": [{"fromBlock": "0x1", "toBlock": "0x2", **LOGS}, {"blockHash": WORD}],
    "search for calls": [{"fromBlock": BLOCKS[0], "toAddress": [ADDRESS], "mode": "intersection", "count": 2}],
    "slots by address": [{ADDRESS: ["0x1"]}],
    "tracer": TRACERS,
    "tracer of a call": [{"txIndex": "0x1", **OVERRIDES, **tracer} for tracer in TRACERS],
    "transactions": [[[CALL, 0]]],
    "wanted": [{"timestamp": 5, "blocks": 2}],
}
# Parameters that the handler gets as they came: typed data, what is ignored, and the options of a subscription.
UNREAD = {"typed", "password", "filter", "options"}


class Watched(dict):
    """An object that fails the test if a reader looks up a key itself."""

    def get(self, key, default=None):
        pytest.fail(f"{key} is looked up without read_object")

    __getitem__ = __contains__ = get


def respelt(value, spell):
    """Return a watched copy whose keys, except addresses and slots, are spelt by `spell`."""
    if isinstance(value, list):
        return [respelt(item, spell) for item in value]
    if not isinstance(value, dict):
        return value
    return Watched({key if key[:2] == "0x" else spell(key): respelt(item, spell) for key, item in value.items()})


def objects_in(value):
    if isinstance(value, dict):
        yield value
    for item in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from objects_in(item)


def comparable(read):
    """Leave out tracers, which are functions; `test_tracer_options_…` runs one."""
    return None if callable(read) else read._replace(tracer=None) if hasattr(read, "tracer") else read


@pytest.fixture(scope="module")
def parameters():
    table = methods_of(DevBackend(DevChain(make_genesis(Plan()))))
    return [parameter for method in table.methods.values() for parameter in method.parameters]


@pytest.fixture(scope="module")
def samples(parameters):
    readers = {parameter.kind.name: parameter.kind.read for parameter in parameters}
    return [(read_wanted, LOGS), *((readers[name], sample) for name, several in SAMPLES.items() for sample in several)]


@pytest.mark.slow
def test_every_parameter_type_that_reads_objects_has_samples(parameters):
    for parameter in parameters:
        for probe in (Watched(), [Watched()], Watched(other=1)):
            with suppress(ValueError, RpcError):
                if parameter.kind.read(probe) is probe:
                    assert parameter.name in UNREAD
                else:
                    assert parameter.kind.name in SAMPLES


@pytest.mark.slow
@pytest.mark.parametrize("spell", [str, str.lower, str.upper, str.swapcase])
def test_keys_match_in_any_letter_case_and_are_corrected(samples, spell):
    for read, sample in samples:
        given = respelt(sample, spell)
        assert comparable(read(given)) == comparable(read(copy.deepcopy(sample)))
        assert given == sample


@pytest.mark.slow
def test_last_spelling_of_any_key_counts(samples):
    for read, sample in samples:
        for place, fields in enumerate(objects_in(sample)):
            for key in (key for key in fields if key[:2] != "0x"):
                for first, last in ((key, key.upper()), (key.upper(), key)):
                    given = copy.deepcopy(sample)
                    twice = list(objects_in(given))[place]
                    twice.update({first: None, last: twice.pop(key)})
                    assert comparable(read(given)) == comparable(read(sample))


def test_letter_case_is_folded_as_in_go():
    given = {"addre\N{LATIN SMALL LETTER SHARP S}": 1, "bloc\N{KELVIN SIGN}Ha\N{LATIN SMALL LETTER LONG S}h": 2}
    assert read_object(given, ("address", "blockHash")) == {"blockHash": 2}


@pytest.fixture
def world():
    made = World()
    yield made
    made.close()


@pytest.mark.slow
def test_last_spelling_of_an_address_or_slot_counts(world):
    other, slot, last = "0x" + "AB" * 20, "0x" + "CD" * 32, "0x" + "01" * 32
    returns_slot = f"0x7f{WORD[2:]}545f5260205ff3"
    accounts = {ADDRESS: {"code": "0x"}, other: {"code": returns_slot, "state": {WORD: WORD, slot: last}}}
    assert world.ask("eth_call", {"to": ADDRESS}, "latest", accounts) == last
    assert len(world.ask("eth_getStorageValues", {ADDRESS: ["0x1"], other: ["0x2", "0x3"]}, "latest")[ADDRESS]) == 2


@pytest.mark.slow
def test_tracer_options_match_in_any_letter_case(world):
    sent = world.send(to=ADDRESS, value="0x1")["transactionHash"]
    options = {"TRACER": "prestateTracer", "tracerconfig": {"diffmode": True}}
    assert world.ask("debug_traceTransaction", sent, options).keys() == {"pre", "post"}


@pytest.mark.slow
def test_keys_of_typed_data_keep_their_letter_case(world):
    def signed(first, second):
        types = {"Pair": [{"name": "to", "type": "uint8"}, {"name": "To", "type": "uint8"}]}
        typed = {"types": types, "primaryType": "Pair", "domain": {"name": "a"}, "message": {"to": first, "To": second}}
        return bytes.fromhex(world.ask("eth_signTypedData_v4", world.accounts[0], typed)[2:])

    assert signed(1, 2) != signed(2, 1)


@pytest.mark.slow
def test_fork_forwards_keys_in_their_usual_spelling(world, tmp_path):
    """The forked node may be one that ignores a key in another letter case."""
    for _ in range(3):
        world.send(data="0x5f5fa0")
    between, forwarded = Between(world.url), {}
    fork = continued(between.url, tmp_path / "memory.db")
    between.trouble = lambda calls: forwarded.update({call["method"]: call["params"] for call in calls})
    try:
        fork.ask("eth_call", {"TO": ADDRESS}, {"blocknumber": "0x1"}, {ADDRESS: {"CODE": "0x"}})
        assert forwarded["eth_call"] == [{"to": ADDRESS}, "0x1", {ADDRESS: {"code": "0x"}}]
        assert len(fork.ask("eth_getLogs", {"fromblock": "0x2", "TOBLOCK": "latest"})) == 2
        assert forwarded["eth_getLogs"] == [{"fromBlock": "0x2", "toBlock": "0x3"}]
    finally:
        fork.close()
        between.close()
