"""Tests of which servers an HTTP client reaches through the proxy named in the environment."""

import socket
from collections.abc import Iterator

import pytest

from raclette.live import proxies
from raclette.live.proxies import http_client, may_use_proxy
from raclette.primitives.errors import ConfigError

VARIABLES = ("HTTP_PROXY", "https_proxy", "ALL_PROXY")
NAMES = {"node.lan.example": "10.0.0.7", "six.example": "fd00::7", "rpc.example": "8.8.8.8"}


@pytest.fixture(autouse=True)
def _proxy(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    for name in VARIABLES:
        for spelt in (name.upper(), name.lower()):
            monkeypatch.delenv(spelt, raising=False)
    monkeypatch.setenv("ALL_PROXY", "http://127.0.0.1:9")

    def look_up(host: str, *_: object, **__: object) -> list[tuple[object, ...]]:
        if host not in NAMES:
            raise socket.gaierror(socket.EAI_NONAME, "unknown")
        return [(None, None, None, "", (NAMES[host], 0))]

    monkeypatch.setattr(proxies.socket, "getaddrinfo", look_up)
    proxies._is_own.cache_clear()
    yield
    proxies._is_own.cache_clear()


@pytest.mark.parametrize(
    ("host", "may"),
    [
        ("127.0.0.1:8545", False),
        ("127.9.9.9", False),
        ("[::1]:8545", False),
        ("[::ffff:127.0.0.1]:8545", False),
        ("localhost:8545", False),
        ("app.localhost", False),
        ("10.0.0.1", False),
        ("100.64.0.1", False),
        ("[fe80::1%25eth0]:8545", False),
        ("validator-1:8545", False),
        ("box.local", False),
        ("node.lan.example", False),
        ("six.example", False),
        ("rpc.example", True),
        ("unknown.example", True),
        ("[", False),
        ("8.8.8.8", True),
        ("[2606:4700::1111]", True),
    ],
)
def test_client_uses_proxy_only_for_servers_of_other_networks(host: str, may: bool) -> None:
    assert may_use_proxy(f"http://{host}") is may


@pytest.mark.parametrize("variable", VARIABLES)
def test_http_client_ignores_every_variable_for_own_nodes(monkeypatch: pytest.MonkeyPatch, variable: str) -> None:
    monkeypatch.delenv("ALL_PROXY")
    monkeypatch.setenv(variable, "http://127.0.0.1:9")
    assert not http_client("http://[::1]:8545", verify=False).trust_env
    assert http_client("http://rpc.example", verify=False).trust_env


def test_client_names_the_proxy_that_it_cannot_use(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ALL_PROXY", "carrier-pigeon://127.0.0.1:9")
    assert not http_client("http://127.0.0.1:8545", verify=False).trust_env
    with pytest.raises(ConfigError, match="proxy that the environment names"):
        http_client("http://rpc.example", verify=False)
