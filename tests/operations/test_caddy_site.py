"""Tests of the pages' block in Caddy's configuration: its renewal, its files, and a burst of requests."""

import asyncio
import json
import os
import resource
import shutil
import ssl
import subprocess
from collections import Counter
from pathlib import Path

import httpx
import pytest
from community_server import NODE, run, server
from required_programs import needs
from server_recipes import HOST, listens, served
from system_features import needs_proc
from waiting import eventually

from raclette.deploy.ports import free_port
from raclette.deploy.server.caddy_site import export_folder, new_site, renewed
from raclette.live.config import PROXIED_PAGE_LIMIT, NodeConfigFile
from raclette.live.process_limits import fit_to_file_limit
from raclette.primitives.errors import ConfigError
from raclette.system.limits import raise_limit
from raclette.webapp.site import DIGEST_HEADER, POLICY, StaticSite

__all__ = ["server"]
EXPORT = Path("/srv/caddy files")
OF_0_17 = f"\n{HOST} {{\n    reverse_proxy 127.0.0.1:8645\n}}\n"
OF_0_18 = f"""
{HOST} {{
    encode gzip {{
        minimum_length 4096
    }}
    reverse_proxy 127.0.0.1:8645 {{
        transport http {{
            keepalive 90s
            keepalive_idle_conns_per_host 256
        }}
    }}
}}
"""
OF_0_20 = new_site(HOST, "127.0.0.1:8645").replace("                defer\n", "")
OWN_LINES = '\t# the board asked for this {\n\theader X-Club "a } b"\n\treverse_proxy /shop/* 127.0.0.1:9000\n'
OTHER_SITE = f"www.{HOST} {{\n    reverse_proxy 127.0.0.1:8645\n}}\n"


@pytest.mark.parametrize(
    "old",
    [
        OF_0_17,
        OF_0_18,
        OF_0_20,
        OF_0_20.replace(f"/etc/caddy/raclette-{HOST}", str(EXPORT)),
        OF_0_18.replace("    ", "\t"),
        OF_0_18.replace("\n", "\r\n"),
    ],
)
def test_renewal_gives_todays_directives_and_keeps_all_other_lines(old):
    first, brace, last = old.rpartition("}")
    text = renewed(OTHER_SITE + first + OWN_LINES + brace + last, HOST, EXPORT)
    assert (text.startswith(OTHER_SITE), OWN_LINES in text, f'"{EXPORT}"' in text) == (True, True, True)
    today = renewed(new_site(HOST, "127.0.0.1:8645"), HOST, EXPORT)
    assert sorted(text.split()) == sorted((OTHER_SITE + OWN_LINES + today).split())
    assert renewed(text, HOST, EXPORT) == text


def test_renewal_keeps_a_changed_directive_and_refuses_a_changed_proxy_until_it_is_merged():
    assert "encode gzip" not in renewed(OF_0_18.replace("gzip", "zstd"), HOST, EXPORT)
    with pytest.raises(ConfigError, match="reverse_proxy"):
        renewed(OF_0_18.replace("90s", "30s"), HOST, EXPORT)
    merged = new_site(HOST, "127.0.0.1:8645").replace("90s", "30s")
    assert renewed(merged, HOST, EXPORT) == merged


@pytest.mark.parametrize(
    ("rpc", "files", "limit"),
    [
        ({}, 65_536, PROXIED_PAGE_LIMIT),
        ({}, 8_192, 512),
        ({"max_connections": 64}, 65_536, 64),
        ({"trusted_proxies": ()}, 65_536, 512),
    ],
)
def test_pages_make_room_for_a_crowd_only_behind_a_proxy_and_with_spare_files(rpc, files, limit):
    config = NodeConfigFile(rpc={"trusted_proxies": ("127.0.0.1",)} | rpc, wallet_page={"listen": ("127.0.0.1:8645",)})
    less = fit_to_file_limit(config, files)
    assert (less.page_limit("max_connections"), less.limits) == (limit, config.limits)


@pytest.mark.slow
def test_publish_renews_a_server_of_0_18_or_leaves_its_sites_alone(server):
    (NODE / "publish").write_text("exit 1")
    Path("sites").write_text(changed := OF_0_18.replace("90s", "30s"))
    assert "    route @raclette_files {\n" in run("raclette node publish shop/shop-1", 1)
    assert Path("sites").read_text() == changed
    Path("sites").write_text(OF_0_18)
    for _ in range(2):
        run("sh shop/shop-1/publish")
        assert Path("sites").read_text() == renewed(OF_0_18, HOST, export_folder(Path("sites"), HOST))


async def burst(port, tls, slow, count):
    """Hold `count` calls open at once, beside `slow` ones that never end; return their status codes."""
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "page_backup", "params": []}).encode()
    head = f"POST / HTTP/1.1\r\nhost: {HOST}\r\ncontent-type: application/json\r\ncontent-length: {len(body)}\r\n\r\n"
    links = [
        await asyncio.open_connection("127.0.0.1", port, ssl=tls, server_hostname=HOST) for _ in range(slow + count)
    ]
    try:
        for part, senders in ((head.encode() + body[:1], links), (body[1:], links[slow:])):
            for _, writer in senders:
                writer.write(part)
        return Counter([(await reader.readline()).split()[1] for reader, _ in links[slow:]])
    finally:
        for _, writer in links:
            writer.transport.abort()


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.timeout(600)
def test_caddy_serves_only_the_fixed_files_as_the_node_does_and_refuses_no_burst(server):
    site = StaticSite()
    samples = {Path(path).suffix + path[:2]: path for path in site.fixed_files() if not path.endswith(".gz")}.values()
    with served(Path("sites").read_text()) as url:
        port, tls = int(url.rpartition(":")[2]), ssl.create_default_context(cafile="cert")
        with httpx.Client(verify=tls, trust_env=False, timeout=60, headers={"host": HOST}) as client:

            def get(path):
                return client.get(f"https://127.0.0.1:{port}/{path}", extensions={"sni_hostname": HOST})

            assert get(f"v/{site.digest}/index.html").headers["content-security-policy"] == POLICY
            for path in ("v/x/..%2f..%2f..%2fsites", "vendor/x/%2e%2e/%2e%2e/%2e%2e/key", f"v/{site.digest}/lib/"):
                assert get(path).status_code == 404
            by_caddy = list(map(get, samples))
            shutil.rmtree(export_folder(Path("sites"), HOST))
            for exported, own in zip(by_caddy, map(get, samples), strict=True):
                assert (DIGEST_HEADER in exported.headers, exported.content) == (False, own.content)
                names = own.headers.keys() - {DIGEST_HEADER, "date", "via", "content-length", "server", "vary"}
                assert {name: exported.headers.get(name) for name in names} == {
                    name: own.headers[name] for name in names
                }
        if raise_limit() < PROXIED_PAGE_LIMIT + 3_000:
            pytest.skip("the burst needs the open files of a service")
        assert asyncio.run(burst(port, tls, 400, 300)) == {b"200": 300}


@pytest.mark.slow
@needs("caddy")
@needs_proc
def test_caddy_without_free_files_sends_no_refusal_that_a_browser_would_keep(tmp_path):
    (tmp_path / "v" / "1").mkdir(parents=True)
    (tmp_path / "v" / "1" / "a.js").write_text("1")
    url = f"http://127.0.0.1:{(port := free_port())}"
    site = renewed(new_site(HOST, f"127.0.0.1:{free_port()}"), HOST, tmp_path).replace(f"{HOST} {{", f"{url} {{")
    (tmp_path / "Caddyfile").write_text("{\nadmin off\ndefault_bind 127.0.0.1\n}" + site)
    alone = {"PATH": os.environ["PATH"], "HOME": str(tmp_path)}
    with subprocess.Popen(["caddy", "run"], cwd=tmp_path, env=alone) as caddy:
        try:
            eventually(lambda: listens(port), "Caddy")
            lasting = httpx.Limits(keepalive_expiry=None)  # without files, Caddy accepts no further connection
            with httpx.Client(trust_env=False, timeout=60, limits=lasting) as client:
                assert "immutable" in client.get(f"{url}/v/1/a.js").headers["cache-control"]
                resource.prlimit(caddy.pid, resource.RLIMIT_NOFILE, (3, 3))
                refusal = client.get(f"{url}/v/1/a.js")
        finally:
            caddy.kill()
    assert (refusal.is_error, refusal.headers.get("cache-control")) == (True, None)
