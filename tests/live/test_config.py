"""Tests of node and tracker configuration: accepted values, error messages, key files and settings.md."""

import re
from dataclasses import replace
from pathlib import Path
from typing import get_args

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, PrivateFormat
from references.settings import EXAMPLES

from raclette.chain.limits import HISTORY_ALL
from raclette.live.config import NodeConfigFile, TrackerConfigFile, load_config
from raclette.live.config_storage import TableSection
from raclette.live.keyfile import load_or_create_key
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import MEBIBYTE, SECOND
from raclette.store.contract import Table
from raclette.store.tables import BUILT_IN, TABLE_OPTIONS, Compression, StoreOptions

PAGE = Path(__file__).parents[2] / "docs" / "reference" / "settings.md"


def load(tmp_path: Path, text: str) -> NodeConfigFile:
    file = tmp_path / "node.toml"
    file.write_text(text)
    return load_config(NodeConfigFile, file)


def complaint(tmp_path: Path, text: str) -> str:
    with pytest.raises(ConfigError) as caught:
        load(tmp_path, text)
    return str(caught.value).replace(str(tmp_path), "")


def test_the_examples_of_the_page_load(tmp_path: Path) -> None:
    (tmp_path / "node.toml").write_text(EXAMPLES["node.toml"])
    node = load_config(NodeConfigFile, tmp_path / "node.toml")
    assert node.node.name == "alice"
    assert node.node.data_dir == tmp_path / "alice"
    assert node.key_path == tmp_path / "alice" / "node.key"
    assert node.peers[0].port == 7045
    (tmp_path / "tracker.toml").write_text(EXAMPLES["tracker.toml"])
    tracker = load_config(TrackerConfigFile, tmp_path / "tracker.toml")
    assert tracker.tracker.neighbours == "fanout:8"
    assert tracker.limits.transport().inbound_max == 4096
    (tmp_path / "tracker.toml").write_text("[limits]\nping_interval_s = 3\n")
    assert load_config(TrackerConfigFile, tmp_path / "tracker.toml").limits.inbound_max == 4096
    with pytest.raises(
        ConfigError, match="tracker: unknown key; it is for `raclette node tracker`; accepted: faucet, "
    ):
        load(tmp_path, "[tracker]\n")
    (tmp_path / "tracker.toml").write_text("[tracker]\nneighbours = 'few'\n")
    with pytest.raises(ConfigError, match=r"toml: tracker\.neighbours: 'few'; accepted: "):
        load_config(TrackerConfigFile, tmp_path / "tracker.toml")


def test_an_empty_file_gives_the_defaults(tmp_path: Path) -> None:
    config = load(tmp_path, "")
    assert config.network.listen == "127.0.0.1:7045"
    assert config.limits.transport().handshake_timeout == 5 * SECOND


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (
            '[network]\nlisten_on = "x"',
            '/node.toml: network.listen_on: unknown key; did you mean "listen"? '
            "accepted: advertise, allow, listen, max_peers, peers, share_genesis, tracker",
        ),
        ("[netwrk]\n", '/node.toml: netwrk: unknown key; did you mean "network"? accepted: faucet, limits, log, '),
        ('[network]\nlisten = "here"', "network.listen: 'here': accepted: host:port with a port of 0 to 65535"),
        ('[network]\nlisten = "::1:70"', "network.listen: '::1:70': put an IPv6 address in brackets"),
        ('[network]\nlisten = "a:70000"', "network.listen: 'a:70000': accepted: host:port"),
        (
            '[network]\npeers = ["bob:1"]',
            "network.peers.0: 'bob:1': accepted: <node id, 64 hexadecimal digits>@host:port",
        ),
        ('[log]\nlevel = "loud"', "log.level: 'loud'; accepted are 'debug', 'info', 'warning', 'error' or 'critical'"),
        ("[node]\nactive = 7", "node.active: 7; accepted is true or false"),
        ('[node]\nbeneficiary = "0x12"', "node.beneficiary: "),
        ("[limits]\ninbound_max = 0", "limits.inbound_max: 0; accepted is 1 and more"),
        ("[limits]\ninbound_max = inf", "limits.inbound_max: inf; accepted is an integer"),
        ("[limits]\ninbound_max = nan", "limits.inbound_max: nan; accepted is an integer"),
        ("[limits]\ninbound_mib_per_s = inf", "limits.inbound_mib_per_s: inf; accepted is at most 1048576"),
        ("[limits]\nnetwork_mib_per_s = inf", "limits.network_mib_per_s: inf; accepted is at most 1048576"),
        ("[limits]\ninbound_mib_per_s = nan", "limits.inbound_mib_per_s: nan; accepted is "),
        ("[limits]\ninbound_max = " + "9" * 30, "limits.inbound_max: 99"),
        ("[limits]\ninbound_max = " + "9" * 5000, "/node.toml: invalid TOML: a number is too long"),
        ("[limits]\ninbound_max = true", "limits.inbound_max: True; accepted: a number"),
        ("[limits]\nping_interval_s = 'soon'", "limits.ping_interval_s: 'soon'; accepted is a number"),
        ("node = 'anna'", "/node.toml: node: 'anna'; accepted is a table"),
        (
            "listen = 'x'",
            "/node.toml: listen: unknown key; "
            "it belongs in [network] or [rpc] or [wallet_page] or [metrics]; accepted: ",
        ),
        (
            "[node]\nlisten = 'x'",
            "/node.toml: node.listen: unknown key; it belongs in [network] or [rpc] or [wallet_page] or [metrics]",
        ),
        (
            "[node]\nbeneficiary = 0x" + "a" * 40,
            "node.beneficiary: 974334424887268612135789888477522013103955028650; this number is too large",
        ),
        (
            "[node]\naccount_key = '0x04'",
            "node.account_key: '0x04' has 2 characters; accepted: a compressed public key",
        ),
        ("[node]\ndata_dir = '$NOWHERE/x'", "node.data_dir: '$NOWHERE/x': there is no variable $NOWHERE here"),
        ("[rpc]\nlisten = 8545", "rpc.listen: '8545': the host is missing; write 127.0.0.1:8545 for this machine only"),
        ("[rpc]\nlisten = 'https://a:1'", "rpc.listen: 'https://a:1': write only host:port, without https://"),
        ("[node]\nhistory = 12", "node.history: '12'; accepted: \"all\", or a number of blocks from 256 on"),
        ("[limits\n", "/node.toml: line 1: invalid TOML: "),
    ],
)
def test_a_mistake_is_told_by_its_path_with_what_is_accepted(tmp_path: Path, text: str, said: str) -> None:
    assert said in complaint(tmp_path, text)


def test_tables_of_the_database_have_settings_and_keep_the_others(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert get_args(TableSection.model_fields["compression"].annotation) == tuple(each.value for each in Compression)
    assert load(tmp_path, "").storage.options() == BUILT_IN
    monkeypatch.setenv("RACLETTE_STORAGE__STATE__CACHE_MIB", "64")
    text = '[storage]\ncache_mib = 32\n[storage.bodies]\ncompression = "LZ4"\nwrite_buffer_mib = 20\n'
    chosen = load(tmp_path, text).storage.options()
    bodies = replace(TABLE_OPTIONS[Table.BODIES], compression=Compression.LZ4, write_buffer_bytes=20 * MEBIBYTE)
    state = replace(TABLE_OPTIONS[Table.STATE], cache_bytes=64 * MEBIBYTE)
    assert chosen == StoreOptions({**TABLE_OPTIONS, Table.BODIES: bodies, Table.STATE: state}, 32 * MEBIBYTE)
    assert chosen.more_buffers == 12 * MEBIBYTE
    monkeypatch.setenv("RACLETTE_STORAGE__STATE__CACHE_MIB", "much")
    assert complaint(tmp_path, "").startswith("environment: RACLETTE_STORAGE__STATE__CACHE_MIB: 'much'; accepted is an")


def test_the_example_of_the_page_about_storage_loads(tmp_path: Path) -> None:
    text = "".join((PAGE.parents[1] / page).read_text() for page in ("operate/storage.md", "reference/database.md"))
    examples = re.findall("```toml\n(.*?)```", text, re.DOTALL)
    config = load(tmp_path, "".join(examples))
    storage = config.storage
    assert config.node.keep_blocks == 100_000
    assert (storage.cache_mib, storage.state.cache_mib, storage.bodies.compression) == (64, 256, "lz4")


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (
            '[bodys]\ncompression = "lz4"',
            'storage.bodys: unknown key; did you mean "bodies"? accepted: bodies, cache_mib',
        ),
        (
            '[bodies]\ncompression = "zlib"',
            "bodies.compression: 'zlib'; accepted are 'none', 'snappy', 'lz4', 'lz4hc', ",
        ),
        (
            "[bodies]\nbuffer = 1",
            "bodies.buffer: unknown key; accepted: bloom_bits, cache_mib, compression, write_buff",
        ),
        ("[bodies]\nwrite_buffer_mib = 0", "storage.bodies.write_buffer_mib: 0; accepted is 1 and more"),
        ("[bodies]\nbloom_bits = 101", "storage.bodies.bloom_bits: 101; accepted is at most 100"),
        ("[bodies]\ncache_mib = -1", "storage.bodies.cache_mib: -1; accepted is 0 and more"),
        ("]\nbodies = 5", "storage.bodies: '5'; accepted is a table"),
        ("]\ncompression = 5", "it belongs in a table of the database, such as [storage.bodies]; accepted: "),
        ("]\ncache_mib = 0", "storage.cache_mib: 0; accepted is 1 and more"),
    ],
)
def test_wrong_settings_of_tables_are_refused_with_the_accepted_ones(tmp_path: Path, text: str, said: str) -> None:
    assert said in complaint(tmp_path, f"[storage{text}" if text[0] == "]" else text.replace("[", "[storage.", 1))


def test_rate_limits_are_at_least_one_byte_a_second(tmp_path: Path) -> None:
    """Waiting times are divided by the rate, so it must not be zero."""
    limits = load(tmp_path, "[limits]\ninbound_mib_per_s = 1e-9\nnetwork_mib_per_s = 1e-9").limits.transport()
    assert (limits.inbound_bytes_per_second, limits.network_bytes_per_second) == (1, 1)


def test_every_mistake_has_a_line(tmp_path: Path) -> None:
    assert len(complaint(tmp_path, "[node]\nnmae = 1\n[rpc]\nport = 2\n").splitlines()) == 2


def test_a_missing_file_is_one_line(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=r"none.toml: cannot be read: No such file"):
        load_config(NodeConfigFile, tmp_path / "none.toml")


def test_variables_of_other_commands_do_not_configure_a_node(monkeypatch: pytest.MonkeyPatch) -> None:
    plain = load_config(NodeConfigFile, None)
    for name, value in (("RPC", "http://127.0.0.1:8545"), ("WALLET", "wallet"), ("PASSPHRASE", "x"), ("NODE", "{}")):
        monkeypatch.setenv(f"RACLETTE_{name}", value)
    assert load_config(NodeConfigFile, None) == plain


@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("RACLETTE_NODE_GENESIS", "RACLETTE_NODE__GENESIS"),
        ("RACLETTE_NETWORK_MAX_PEERS", "RACLETTE_NETWORK__MAX_PEERS"),
        ("raclette_node_data_dir", "RACLETTE_NODE__DATA_DIR"),
        ("RACLETTE__NODE__GENESIS", "RACLETTE_NODE__GENESIS"),
        ("RACLETTE_STORAGE_STATE_CACHE_MIB", "RACLETTE_STORAGE__STATE__CACHE_MIB"),
    ],
)
def test_variable_with_other_underscores_is_refused(monkeypatch: pytest.MonkeyPatch, name: str, meant: str) -> None:
    monkeypatch.setenv(name, "7")
    with pytest.raises(ConfigError, match=f"environment: {name}: rename it to {meant},"):
        load_config(NodeConfigFile, None)


def test_variables_of_container_systems_do_not_configure_a_node(monkeypatch: pytest.MonkeyPatch) -> None:
    plain = load_config(NodeConfigFile, None)
    for name in ("NODE_SERVICE_HOST", "NODE_PORT", "NODE_PORT_8545_TCP_ADDR", "RPC_SERVICE_PORT", "TRACKER_GENESIS"):
        monkeypatch.setenv(f"RACLETTE_{name}", "tcp://10.0.0.1:8545")
    assert load_config(NodeConfigFile, None) == plain


def test_the_environment_overrides_the_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RACLETTE_NETWORK__LISTEN", "0.0.0.0:9")
    monkeypatch.setenv("RACLETTE_RPC__ORIGINS", '["https://wallet.example"]')
    config = load(tmp_path, '[network]\nlisten = "127.0.0.1:1"\nmax_peers = 5')
    assert (config.network.listen, config.network.max_peers) == ("0.0.0.0:9", 5)
    assert config.rpc.origins == ("https://wallet.example",)
    monkeypatch.setenv("RACLETTE_NETWORK__LISTEN", "nowhere")
    assert complaint(tmp_path, "").startswith("environment: RACLETTE_NETWORK__LISTEN: 'nowhere': accepted: host:port")


def test_config_accepts_unambiguous_alternative_spellings(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Lists as one string, quoted numbers, unquoted amounts, words for booleans, URLs, and shell-style paths."""
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    peers = [f"{digit * 64}@host:1" for digit in "ab"]
    key = "02" + "c5" * 32
    config = load(
        tmp_path,
        f'''
[node]
data_dir = "~/anna"
key_file = "file://~/keys/node.key"
genesis = "chains\\\\genesis.json"
active = "off"
miner_threads = "2"
history = 1e4
account_key = "0x{key.upper()}"
[rpc]
origins = "*"
vhosts = "a.example, b.example"
listen = "http://127.0.0.1:8545/"
[faucet]
request_max = 25
day_max = 0.00001
[log]
level = "WARN"
[network]
peers = ["{peers[0]}"]
max_peers = 5.0
''',
    )
    assert (config.node.data_dir, config.key_path) == (tmp_path / "home/anna", tmp_path / "home/keys/node.key")
    assert config.node.genesis == tmp_path / "chains/genesis.json"
    assert (config.node.active, config.node.miner_threads, config.node.account_key) == (False, 2, key)
    assert (config.node.history, config.node.history_depth) == ("10000", 10_000)
    assert (config.rpc.origins, config.rpc.vhosts) == (("*",), ("a.example", "b.example"))
    assert (config.rpc.listen, config.log.level) == ("127.0.0.1:8545", "warning")
    assert (config.faucet.request_max, config.faucet.day_max) == ("25", "0.00001")
    assert (config.network.peers, config.network.max_peers) == ((peers[0],), 5)
    monkeypatch.setenv("RACLETTE_TRACKER__NAME", "another program's")
    monkeypatch.setenv("RACLETTE_NETWORK__PEERS", ",".join(peers))
    monkeypatch.setenv("RACLETTE_NODE__DATA_DIR", '"$HOME/otto"')
    monkeypatch.setenv("RACLETTE_NODE__NAME", "Ju\u0308rg")  # as file names of macOS have it
    monkeypatch.setenv("RACLETTE_NODE__HISTORY", "All")
    config = load(tmp_path, "")
    assert config.node.history_depth == HISTORY_ALL
    assert config.network.peers == tuple(peers)
    assert (config.node.data_dir, config.node.name) == (tmp_path / "home/otto", "J\u00fcrg")
    monkeypatch.setenv("RACLETTE_NODE__NAME", "J\udcfcrg")  # from a shell that writes Latin-1
    assert complaint(tmp_path, "").startswith("environment: RACLETTE_NODE__NAME: not UTF-8 text: ")
    monkeypatch.setenv("RACLETTE_NETWROK__PEERS", "")
    assert 'RACLETTE_NETWROK__PEERS: unknown section; did you mean "network"?' in complaint(tmp_path, "")


def test_a_key_is_made_once_and_kept(tmp_path: Path) -> None:
    path = tmp_path / "deep" / "node.key"
    seed = load_or_create_key(path)
    assert len(seed) == 32
    assert path.stat().st_mode & 0o777 == 0o600
    assert load_or_create_key(path) == seed
    path.write_text(path.read_text(), encoding="utf-16")  # as Notepad saves "Unicode"
    assert load_or_create_key(path) == seed


def test_a_key_that_cannot_be_trusted_is_refused_in_one_line(tmp_path: Path) -> None:
    path = tmp_path / "node.key"
    load_or_create_key(path)
    path.chmod(0o644)
    with pytest.raises(ConfigError, match=r"mode 0644 lets others read it; accepted: 0600"):
        load_or_create_key(path)
    path.chmod(0o600)
    path.write_text("not a key")
    with pytest.raises(ConfigError, match="not a private key in PEM"):
        load_or_create_key(path)
    lock = BestAvailableEncryption(b"fondue")
    path.write_bytes(Ed25519PrivateKey.generate().private_bytes(Encoding.PEM, PrivateFormat.PKCS8, lock))
    with pytest.raises(ConfigError, match="is encrypted, but a node cannot ask for a passphrase; write an unencrypted"):
        load_or_create_key(path)
    with pytest.raises(ConfigError, match="cannot be read: Is a directory"):
        load_or_create_key(tmp_path)
