"""Stores which chains a wallet trusts, much as SSH's `known_hosts` does for servers.

A proof from a node, or in a *receipt* (a file that proves a transaction), is only as good as the block 0 from which it
starts. So the wallet *pins* that block's hash, the chain's *fingerprint*. A wallet without pins pins the first chain
that it uses; further pins need the user. It also expects each *address* (a node's RPC URL) to stay with one chain.

The folder `chains` holds:

- `FINGERPRINT.json`: a `Pin`, including the chain's addresses.
- `FINGERPRINT.sample`: an empty marker for a *sample chain*, a throwaway such as that of `raclette up`, whose genesis
  has SAMPLE_MARK. It is not pinned on first use, but its receipts are accepted while the wallet has no pin.
- `addresses`: the addresses of unpinned chains for which the wallet has signed. That does not make them trusted.

A verifying command gets a pin from `expect`, extends it with what it verifies, and stores that with `remember`.
"""

import asyncio
import json
import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path

from raclette.chain.genesis import Genesis
from raclette.chain.presets import SAMPLE_MARK
from raclette.primitives.errors import ConfigError, RacletteError
from raclette.store.files import make_folder, write_file
from raclette.store.text_files import read_json
from raclette.system.locks import lock, lockable_folder
from raclette.wallet.chain_facts import is_sample_chain
from raclette.wallet.client import RpcClient, as_url

FOLDER = "chains"
FORMAT = 1  # version of a pin's file
# Timeout of the requests in `pin_first_use`.
FIRST_USE_S = 2.0


class OtherChain(RacletteError):
    """A node or a receipt of another chain than the expected one."""


@dataclass(frozen=True)
class Pin:
    """What the wallet knows of a trusted chain.

    - `rules`: its genesis without the accounts; None until the wallet has verified the genesis.
    - `nodes`: its addresses, as `node_of` normalises them. A `node` in this module is always such a string.
    - `borders`: the encoded changes of its validator set that the wallet has verified, oldest first.
    - `resets`: encoded changes that operators made without a vote, and that the user has accepted.
    """

    fingerprint: bytes
    rules: Genesis | None = None
    nodes: tuple[str, ...] = ()
    borders: tuple[bytes, ...] = ()
    resets: tuple[bytes, ...] = ()


def parse_fingerprint(text: str) -> bytes:
    """Parse the value of --fingerprint. Raises ConfigError."""
    found = re.fullmatch("(?:0x)?([0-9a-f]{64})", text.strip().lower())
    if found is None:
        raise ConfigError(f"--fingerprint {text}: accepted: 64 hexadecimal digits, as `raclette chain block 0` shows")
    return bytes.fromhex(found[1])


def node_of(url: str) -> str:
    """Return an RPC address as pins store it: normalised, and without login and fragment."""
    node = re.sub("//[^/]*@", "//", as_url(url), count=1).partition("#")[0]
    node = re.sub("^[^/]*//[^/?]*", lambda origin: origin[0].lower(), node)  # lower-case scheme and host
    return node.rstrip("/").replace("//localhost:", "//127.0.0.1:")


class Pins:
    """The pins in a wallet's folder. Methods raise ConfigError for an unusable file, and OSError."""

    def __init__(self, wallet: Path) -> None:
        self.folder = wallet / FOLDER
        self._addresses_file = self.folder / "addresses"

    @property
    def is_empty(self) -> bool:
        """Whether no chain is pinned."""
        return not self._files()

    def all(self) -> list[Pin]:
        """Return the pins, sorted by fingerprint."""
        return [self._read(file) for file in self._files()]

    def file(self, fingerprint: bytes) -> Path:
        """Return the file of a chain's pin."""
        return self.folder / f"{fingerprint.hex()}.json"

    def find(self, fingerprint: bytes) -> Pin | None:
        """Return a chain's pin, if it has one."""
        return self._read(file) if (file := self.file(fingerprint)).exists() else None

    def chain_at(self, url: str) -> bytes | None:
        """Return the fingerprint of the chain that the wallet knows at this address, pinned or not."""
        node = node_of(url)
        pinned_chain = next((pin.fingerprint for pin in self.all() if node in pin.nodes), None)
        return pinned_chain or self._addresses().get(node)

    def keeps_for_another(self, url: str, fingerprint: bytes) -> bool:
        """Return whether `url` belongs to another chain, and so only the user may reassign it.

        An address of a pinned sample chain is not protected in this way.
        """
        if (known := self.chain_at(url)) is None or known == fingerprint:
            return False
        pin = self.find(known)
        return pin is None or pin.rules is None or pin.rules.extra_data != SAMPLE_MARK

    def remember_address(self, url: str, fingerprint: bytes) -> None:
        """Expect this chain at an address that has none yet."""
        with self._locked():
            if self.chain_at(url) is not None:
                return
            if (pin := self.find(fingerprint)) is not None:
                self.save(replace(pin, nodes=(*pin.nodes, node_of(url))))
            else:
                self._save_addresses(self._addresses() | {node_of(url): fingerprint})

    def forget_address(self, url: str) -> None:
        """Expect no particular chain at this address. All pins stay."""
        with self._locked():
            self._remove_address(node_of(url))

    def remember_sample(self, fingerprint: bytes) -> None:
        """Accept the receipts of a sample chain for as long as the wallet has no pin."""
        make_folder(self.folder)
        self._sample_file(fingerprint).touch(0o600)

    def trusts(self, fingerprint: bytes) -> bool:
        """Return whether the wallet accepts the receipts of this chain."""
        return self._sample_file(fingerprint).exists() if self.is_empty else self.find(fingerprint) is not None

    def expect(self, shown: bytes, given: bytes | None, url: str = "") -> Pin:
        """Check that the wallet accepts the chain with the fingerprint `shown`, and return its stored or a new pin.

        `shown` comes from the node at `url`, or from a receipt file if `url` is empty. If the user has `given` a
        fingerprint, the two must be equal. Otherwise the chain must be pinned, and if `url` belongs to a pin, it must
        be that one. A wallet without pins accepts any node. Nothing is stored. Raises OtherChain.
        """
        source = f"the node at {node_of(url)} is on" if url else "the receipt is of"
        claim = f"{source} chain 0x{shown.hex()}"
        if given is not None:
            if shown != given:
                raise OtherChain(f"{claim}, not that of --fingerprint, 0x{given.hex()}")
            return self.find(shown) or Pin(shown)
        pins = self.all()
        if not pins and (url or self.trusts(shown)):  # any node, or a receipt of a remembered sample chain
            return Pin(shown)
        pins_of_url = [pin for pin in pins if url and node_of(url) in pin.nodes]
        expected = pins_of_url or pins
        for pin in expected:
            if pin.fingerprint == shown:
                return pin
        pinned = ", ".join(f"0x{pin.fingerprint.hex()}" for pin in expected) or "no chain"
        where = " for this node" if pins_of_url else ""
        option = f" --node {node_of(url)}" if pins_of_url else ""
        raise OtherChain(
            f"{claim}, but {self.folder.parent} has pinned {pinned}{where}. Get the fingerprint from an operator, and "
            f"add --fingerprint HASH, or pin it: `raclette wallet pin HASH{option}`"
        )

    def add(
        self, fingerprint: bytes, rules: Genesis | None = None, urls: Iterable[str] = (), resets: Iterable[bytes] = ()
    ) -> None:
        """Pin a chain, or add to its pin. The caller has checked `rules`. Other chains lose these `urls`."""
        nodes = tuple(map(node_of, urls))
        with self._locked():
            for node in nodes:
                if self.chain_at(node) != fingerprint:
                    self._remove_address(node)
            pin = self.find(fingerprint) or Pin(fingerprint)
            self.save(replace(pin, rules=rules or pin.rules, nodes=(*pin.nodes, *nodes), resets=(*pin.resets, *resets)))

    def remember(self, before: Pin, after: Pin, url: str, *, is_given: bool = False) -> None:
        """Merge what a command has verified at `url` into the stored pin, which other commands may have changed.

        The command began with the pin `before` and extended it to `after`. A new pin is created only in a wallet
        without pins. `is_given` says that the user chose the chain with --fingerprint; that choice holds for one
        command, so `url` is then not added to an existing pin. A sample chain gets neither a new pin nor the address.
        """
        with self._locked():
            stored = self.find(after.fingerprint)
            has_no_pins = self.is_empty
            node = node_of(url)
            if stored is None and not has_no_pins:
                return
            is_sample = after.rules is not None and after.rules.extra_data == SAMPLE_MARK
            if stored is None and is_sample:
                self.remember_sample(after.fingerprint)
                return
            current = stored or Pin(after.fingerprint)
            adds_address = (has_no_pins or not is_given) and not is_sample and self.chain_at(node) is None
            # True if another command has stored borders meanwhile, and has got at least as far as this one.
            has_newer_borders = current.borders != before.borders and len(current.borders) >= len(after.borders)
            merged = Pin(
                fingerprint=current.fingerprint,
                rules=current.rules or after.rules,
                nodes=(*current.nodes, node) if adds_address else current.nodes,
                borders=current.borders if has_newer_borders else after.borders,
                resets=tuple(dict.fromkeys((*current.resets, *after.resets))),  # the union, in order
            )
            if merged != stored:
                self.save(merged)

    def save(self, pin: Pin) -> None:
        """Write a pin into the existing folder, without duplicate addresses and resets. It takes no lock."""
        content = {
            "format": FORMAT,
            "rules": pin.rules and replace(pin.rules, alloc={}).to_json(),
            "nodes": list(dict.fromkeys(pin.nodes)),
            "borders": [border.hex() for border in pin.borders],
            "resets": [reset.hex() for reset in dict.fromkeys(pin.resets)],
        }
        write_file(self.file(pin.fingerprint), json.dumps(content, indent=1) + "\n", 0o600)

    def _sample_file(self, fingerprint: bytes) -> Path:
        return self.file(fingerprint).with_suffix(".sample")

    def _remove_address(self, node: str) -> None:
        for pin in self.all():
            if node in pin.nodes:
                self.save(replace(pin, nodes=tuple(one for one in pin.nodes if one != node)))
        addresses = self._addresses()
        if addresses.pop(node, None):
            self._save_addresses(addresses)

    def _addresses(self) -> dict[str, bytes]:
        """Read the fingerprints of chains without a pin, by address."""
        if not self._addresses_file.exists():
            return {}
        try:
            return {node: parse_fingerprint(text) for node, text in read_json(self._addresses_file).items()}
        except RacletteError, AttributeError:
            raise ConfigError(f"{self._addresses_file} is damaged: delete it") from None

    def _save_addresses(self, addresses: dict[str, bytes]) -> None:
        content = {node: fingerprint.hex() for node, fingerprint in addresses.items()}
        write_file(self._addresses_file, json.dumps(content, indent=1) + "\n", 0o600)

    @contextmanager
    def _locked(self) -> Iterator[None]:
        """Create the folder, and keep other commands from changing it."""
        make_folder(self.folder)
        with lockable_folder(self.folder) as fd:
            with suppress(OSError):  # a file system without locks
                lock(fd, waits=True)
            yield

    def _files(self) -> list[Path]:
        """List the pins. `glob` would take an unreadable folder for an empty one, which accepts any chain."""
        try:
            return sorted(file for file in self.folder.iterdir() if re.fullmatch(r"[0-9a-f]{64}\.json", file.name))
        except FileNotFoundError:
            return []

    def _read(self, file: Path) -> Pin:
        try:
            content = read_json(file)
            if (version := content["format"]) == FORMAT:
                rules = None if content["rules"] is None else Genesis.from_json(content["rules"])
                borders, resets = (tuple(map(bytes.fromhex, content[key])) for key in ("borders", "resets"))
                return Pin(bytes.fromhex(file.stem), rules, tuple(map(node_of, content["nodes"])), borders, resets)
        except RacletteError, LookupError, TypeError, ValueError, AttributeError:
            raise ConfigError(
                f"{file} is damaged: delete it, then save the chain as trusted again with `raclette wallet pin "
                f"0x{file.stem}`"
            ) from None
        raise ConfigError(f"{file} has format {version!r:.20}, this release reads {FORMAT}: upgrade Raclette")


async def pin_first_use(client: RpcClient, wallet: Path) -> None:
    """Pin the node's chain if an existing wallet has no pin and the chain can be verified. Ignores failures."""
    pins = Pins(wallet)
    # The last four errors come from an answer that is malformed or has no proof.
    with suppress(RacletteError, OSError, LookupError, TypeError, ValueError, AttributeError):
        if wallet.is_dir() and pins.is_empty:
            async with asyncio.timeout(FIRST_USE_S):
                # The node's validator set. Its "proof", if the chain can be verified, names the fingerprint.
                answer = await client.call("raclette_terms")
                is_sample = await is_sample_chain(client)
            pin = Pin(parse_fingerprint(answer["proof"]["genesis"]))
            if is_sample:
                pins.remember_sample(pin.fingerprint)
            elif pins.chain_at(client.url) in (None, pin.fingerprint):
                pins.remember(pin, pin, client.url)  # creates the first pin, with nothing verified yet
