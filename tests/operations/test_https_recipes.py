"""Tests of the recipes in public-rpc.md: real nginx and Caddy in front of a real node, on loopback."""

import asyncio
import grp
import json
import os
import socket
import ssl
import tomllib

import httpx
import pytest
from programs import block_of, output_of, program, replaced, running
from waiting import eventually
from websockets.sync.client import connect

from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transfer
from raclette.deploy.local_network import LocalNetwork, NetworkPlan
from raclette.deploy.ports import free_port
from raclette.rpc.errors import METHOD_NOT_FOUND

NAME = "chain.example"


def nginx(folder, port, node):
    places = {"listen 443": f"listen 127.0.0.1:{port}", f"/etc/ssl/{NAME}": folder, "127.0.0.1:8545": node}
    recipe = replaced(block_of("public-rpc.md", "proxy_pass"), places)
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    paths = "".join(f"{kind}_temp_path {folder}/{kind};" for kind in kinds)
    main = f"daemon off; master_process off; pid {folder}/pid; events {{}}"
    if os.geteuid() == 0:
        # Under root, nginx looks up its workers' group, also without workers. Debian lacks the default, `nobody`.
        main += f" user root {grp.getgrgid(0).gr_name};"
    (folder / "nginx.conf").write_text(f"{main} http {{ access_log off; {paths}\n{recipe} }}")
    return "-e", "stderr", "-p", folder, "-c", folder / "nginx.conf"


def caddy(folder, port, node):
    site = f"{NAME}:{port} {{\nbind 127.0.0.1\ntls {folder}/fullchain.pem {folder}/privkey.pem"
    recipe = replaced(block_of("public-rpc.md", "reverse_proxy"), {f"{NAME} {{": site, "127.0.0.1:8545": node})
    (folder / "Caddyfile").write_text(f"{{\nadmin off\nauto_https off\n}}\n{recipe}")
    return "run", "--config", folder / "Caddyfile"


def call(method, *params):
    return {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}


def use(port, tls, chain_id):
    """Use the node as a remote client does."""
    site = f"{NAME}:{port}"
    headers = {"host": site, "origin": f"https://{site}"}
    with httpx.Client(base_url=f"https://127.0.0.1:{port}", headers=headers, verify=tls, trust_env=False) as http:
        options = {"extensions": {"sni_hostname": NAME}, "timeout": 60}

        def ask(body):
            return http.post("/", json=body, **options).json()

        assert ask(call("eth_chainId"))["result"] == hex(chain_id)
        assert ask(call("raclette_peers"))["error"]["code"] == METHOD_NOT_FOUND
        # Above nginx's default limit of 1 MiB.
        assert "result" in ask(call("web3_sha3", "0x" + "00" * 700_000))
        assert "<html" in http.get("/explorer", follow_redirects=True, **options).text
        link = socket.create_connection(("127.0.0.1", port))
        with connect(f"wss://{site}", sock=link, ssl=tls, origin=f"https://{site}", open_timeout=60) as websocket:
            websocket.send(json.dumps(call("eth_subscribe", "newHeads")))
            assert "result" in json.loads(websocket.recv(60))
            fee = int(ask(call("eth_gasPrice"))["result"], 16)
            raw = sign_transfer(sample_key(0), chain_id=chain_id, nonce=0, to=bytes(20), value=1, fee=fee)
            assert "result" in ask(call("eth_sendRawTransaction", f"0x{raw.hex()}"))
            assert json.loads(websocket.recv(60))["params"]["result"]["number"] == "0x1"


def use_wallet_page(port, tls, chain_id):
    """Load the page and call the node, as a browser does."""
    headers = {"host": f"{NAME}:{port}", "origin": f"https://{NAME}:{port}"}
    with httpx.Client(base_url=f"https://127.0.0.1:{port}", headers=headers, verify=tls, trust_env=False) as http:
        options = {"extensions": {"sni_hostname": NAME}, "timeout": 60}
        assert "trusted-types" in http.get("/", **options).headers["content-security-policy"]
        assert http.post("/", json=call("page_chain"), **options).json()["result"]["chainId"] == chain_id


@pytest.mark.long
@pytest.mark.live
@pytest.mark.parametrize("proxy", [nginx, caddy])
@pytest.mark.parametrize("is_wallet", [False, True], ids=["rpc", "wallet-page"])
def test_recipe_serves_the_node_over_https(proxy, is_wallet, tmp_path, monkeypatch):
    server, port, page = program(proxy.__name__), free_port(), f"127.0.0.1:{free_port()}"
    settings = block_of("public-rpc.md", "[wallet_page]" if is_wallet else '"]\nmethods')
    request = f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={NAME}"
    files = f"-addext subjectAltName=DNS:{NAME} -keyout privkey.pem -out fullchain.pem"
    output_of(program("openssl"), *request.split(), *files.split(), cwd=tmp_path)
    for key, values in tomllib.loads(settings.replace("wallet.example", NAME))["rpc"].items():
        monkeypatch.setenv(f"RACLETTE_RPC__{key.upper()}", ",".join(values))
    environment = os.environ | dict.fromkeys(("HOME", "XDG_DATA_HOME", "XDG_CONFIG_HOME"), str(tmp_path))

    def listens():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    async def scenario():
        async with LocalNetwork(NetworkPlan(tmp_path / "network", nodes=1, accounts=2, wallet_page=[page])) as network:
            node = page if is_wallet else f"127.0.0.1:{network.nodes[0].rpc_port}"
            with running(server, *proxy(tmp_path, port, node), env=environment):
                eventually(listens, "the proxy listens")
                tls = ssl.create_default_context(cafile=tmp_path / "fullchain.pem")
                (use_wallet_page if is_wallet else use)(port, tls, network.genesis.chain_id)

    asyncio.run(scenario())
