"""Tests of the downloader for untrusted links on a chain: address checks, redirects and TLS. All stay local."""

import asyncio
import ssl
from collections.abc import AsyncIterator, Callable, Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path

import httpx
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import NameOID

from raclette.dev.fork.node import ForkClient, ForkError
from raclette.wallet import download
from raclette.wallet.download import Downloader, NotFetched, kind_of

NAMES = {
    "files.example": ["203.0.114.7"],
    "two.example": ["2606:4700::7", "203.0.114.7"],
    "inside.example": ["10.0.0.5"],
    "mixed.example": ["203.0.114.7", "127.0.0.1"],
    "cloud.example": ["169.254.169.254"],
}


class Web:
    """Answers requests from memory, and remembers them."""

    def __init__(self, answer: Callable[[httpx.Request], httpx.Response]) -> None:
        self.asked: list[httpx.Request] = []
        self._answer = answer

    async def respond(self, request: httpx.Request) -> httpx.Response:
        self.asked.append(request)
        return self._answer(request)

    def fetch(self, link: str, *, size: int = 5, allows_private: bool = False, is_trusted: bool = False) -> bytes:
        got = bytearray()
        transport = httpx.MockTransport(self.respond)
        downloader = Downloader(allows_private=allows_private, resolve=resolve, transport=transport)
        asyncio.run(downloader.fetch(link, size, got.extend, is_trusted=is_trusted))
        return bytes(got)


async def resolve(host: str, port: int) -> Sequence[str]:
    if host not in NAMES:
        raise OSError("unknown name")
    return NAMES[host]


async def pieces() -> AsyncIterator[bytes]:
    yield b"hel"
    yield b"lo"


def hello(request: httpx.Request) -> httpx.Response:
    return httpx.Response(200, content=pieces(), headers={"set-cookie": "a=b"})


def moved_to(*places: str) -> Callable[[httpx.Request], httpx.Response]:
    """Return a handler that redirects to each of `places` in turn, then serves the file."""
    rest = list(places)
    return lambda request: httpx.Response(302, headers={"location": rest.pop(0)}) if rest else hello(request)


def test_download_connects_to_address_that_was_checked(monkeypatch: pytest.MonkeyPatch) -> None:
    """Later DNS answers, proxy settings and password files have no effect."""
    monkeypatch.setenv("HTTPS_PROXY", "http://10.0.0.1:3128")
    web = Web(hello)
    assert web.fetch("https://files.example:8443/a?b=c#d") == b"hello"
    (request,) = web.asked
    assert str(request.url) == "https://203.0.114.7:8443/a?b=c"
    assert request.headers["host"] == "files.example:8443"
    assert request.extensions["sni_hostname"] == "files.example"
    assert not {"authorization", "cookie", "proxy-authorization", "referer"} & set(request.headers)


@pytest.mark.parametrize("host", ["inside.example", "mixed.example", "cloud.example"])
def test_download_refuses_private_addresses_also_after_redirect(host: str) -> None:
    for web, link, asked in (
        (Web(hello), f"http://{host}/", 0),
        (Web(moved_to(f"http://{host}/")), "http://files.example/", 1),
        (Web(moved_to(f"//{host}/")), "http://files.example/", 1),
    ):
        with pytest.raises(NotFetched, match=host):
            web.fetch(link)
        assert len(web.asked) == asked


def test_download_reaches_private_but_never_metadata_addresses_if_allowed() -> None:
    assert Web(hello).fetch("http://inside.example/", allows_private=True) == b"hello"
    for link in ("http://cloud.example/", "http://files.example/"):
        with pytest.raises(NotFetched, match="never downloads"):
            Web(moved_to("http://cloud.example/")).fetch(link, allows_private=True)


def test_link_that_user_typed_may_be_private_but_its_redirects_may_not() -> None:
    web = Web(moved_to("/b"))
    assert web.fetch("http://inside.example/a", is_trusted=True) == b"hello"
    assert [request.url.path for request in web.asked] == ["/a", "/b"]
    assert "cookie" not in web.asked[1].headers
    with pytest.raises(NotFetched, match="private address"):
        Web(moved_to("http://mixed.example/")).fetch("http://inside.example/a", is_trusted=True)
    with pytest.raises(NotFetched, match="private address"):
        Web(moved_to("http://inside.example:22/")).fetch("http://inside.example/a", is_trusted=True)


def test_download_accepts_only_plain_http_links() -> None:
    others = ["file:///etc/passwd", "ftp://files.example/", "http://ann:secret@files.example/"]
    for link in (*others, "http://", "x"):
        with pytest.raises(NotFetched, match="is not valid; use an http or https address"):
            Web(hello).fetch(link)
    for link in others:
        with pytest.raises(NotFetched, match="is not valid; use an http or https address"):
            Web(moved_to(link)).fetch("http://files.example/")


def test_download_tries_next_address_if_one_does_not_answer() -> None:
    def answer(request: httpx.Request) -> httpx.Response:
        if ":" in request.url.host:
            raise httpx.ConnectError("no route")
        return hello(request)

    assert Web(answer).fetch("http://two.example/") == b"hello"


def test_download_says_why_it_failed(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(NotFetched, match="HTTP 404"):
        Web(lambda request: httpx.Response(404)).fetch("http://files.example/")
    with pytest.raises(NotFetched, match="no address of 'nowhere"):
        Web(hello).fetch("http://nowhere.example/")
    with pytest.raises(NotFetched, match="more than 5 redirects"):
        Web(lambda request: httpx.Response(302, headers={"location": "/"})).fetch("http://files.example/")

    async def drip(request: httpx.Request) -> httpx.Response:
        await asyncio.Event().wait()
        return hello(request)

    monkeypatch.setattr(download, "LAG_LIMIT_S", 0.0)
    web = Web(hello)
    monkeypatch.setattr(web, "respond", drip)
    with pytest.raises(NotFetched, match="fell 0 s behind 12,500 bytes a second"):
        web.fetch("http://files.example/", size=0)


@pytest.mark.parametrize(
    ("kind", "addresses"),
    [
        ("public", "8.8.8.8 203.0.114.7 2606:4700::1 64:ff9b::808:808 ::ffff:8.8.8.8"),
        ("private", "127.0.0.1 10.1.2.3 172.31.0.1 192.168.1.1 100.64.0.1 ::1 fd12::1 ::ffff:10.0.0.1 64:ff9b::7f00:1"),
        (
            "forbidden",
            "169.254.169.254 ::ffff:169.254.169.254 64:ff9b::a9fe:a9fe 2002:a9fe:a9fe:: fe80::1%2 fd00:ec2::254 "
            "fd00:ec2::254%5",
        ),
        (
            "forbidden",
            "168.63.129.16 100.100.100.200 192.0.0.192 0.0.0.0 :: 255.255.255.255 224.0.0.1 ff02::1 240.0.0.1",
        ),
    ],
)
def test_kind_of_address(kind: str, addresses: str) -> None:
    assert {kind_of(address) for address in addresses.split()} == {kind}


def certificate_for(name: str, folder: Path) -> Path:
    """A self-signed certificate with its key, in one file."""
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder(subject, subject, key.public_key(), x509.random_serial_number())
    builder = builder.not_valid_before(now - timedelta(days=1)).not_valid_after(now + timedelta(days=1))
    builder = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName(name)]), critical=False)
    secret = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    path = folder / "server.pem"
    path.write_bytes(secret + builder.sign(key, hashes.SHA256()).public_bytes(Encoding.PEM))
    return path


def test_https_checks_certificate_for_name_in_link(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The connection goes to an IP address; a local server stands in for the link's host."""
    certificate = certificate_for("files.example", tmp_path)
    monkeypatch.setenv("SSL_CERT_FILE", str(certificate))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhello")
        await writer.drain()
        writer.close()

    async def here(host: str, port: int) -> Sequence[str]:
        return ["127.0.0.1"]

    async def run() -> None:
        got = bytearray()
        downloader = Downloader(allows_private=True, resolve=here)
        async with await asyncio.start_server(answer, "127.0.0.1", 0, ssl=context) as server:
            port = server.sockets[0].getsockname()[1]
            await downloader.fetch(f"https://files.example:{port}/", 5, got.extend)
            assert got == b"hello"
            with pytest.raises(NotFetched, match="certificate verify failed"):
                await downloader.fetch(f"https://other.example:{port}/", 5, got.extend)

    asyncio.run(run())


@pytest.mark.parametrize("scheme", ["https", "HTTPS", "Https"])
def test_fork_client_checks_the_certificate_however_the_scheme_is_written(scheme: str, tmp_path: Path) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate_for("files.example", tmp_path))

    async def run() -> None:
        async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0, ssl=context) as server:
            client = ForkClient(f"{scheme}://127.0.0.1:{server.sockets[0].getsockname()[1]}")
            with pytest.raises(ForkError, match="CERTIFICATE_VERIFY_FAILED"):
                await client.ask("eth_chainId")
            await client.close()

    asyncio.run(run())
