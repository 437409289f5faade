"""Signed peer records: a node's id, name, address and account key.

A node signs its record with its node key, whose public half is the node id. The tracker (the peer discovery server) can
therefore pass a record on but not change it. The *account key* is the public key that receives payments to the peer's
name. Its ownership is not verified: the peer that holds a name decides where those payments go.
"""

from dataclasses import dataclass, replace

from raclette.live import wire_pb2 as wire
from raclette.live.peer_addresses import hosts_to_dial
from raclette.live.transport.contract import PeerAddress
from raclette.live.transport.controls import check_host, check_peer_name
from raclette.primitives.errors import DecodeError, PeerFault
from raclette.primitives.keys import COMPRESSED_KEY_BYTES, address_of
from raclette.primitives.signing import NODE_ID_BYTES, Claim, Ed25519Verifier, Signer, Verifier, digest_of
from raclette.primitives.spelling import name_key as name_key  # re-exported

# Domain separators, so that a signature of one kind of message is invalid for any other.
RECORD_DOMAIN = "raclette/peer-record"
LEAVE_DOMAIN = "raclette/peer-leave"

_VERIFIER = Ed25519Verifier()


@dataclass(frozen=True, slots=True)
class PeerRecord:
    """A peer's signed record; `sequence` grows with each one of the same node.

    `account_key` is 33 bytes (compressed secp256k1) or empty. An empty `host` with `port` 0 cannot be dialled.
    `seen_at` is the tracker's unsigned addition: the host from which the peer has joined.
    """

    chain_id: int
    node_id: bytes
    name: str
    account_key: bytes
    host: str
    port: int
    sequence: int
    signature: bytes = b""
    seen_at: str = ""

    @property
    def digest(self) -> bytes:
        """The hash that the node signs: of all fields except `signature` and `seen_at`."""
        return digest_of(
            RECORD_DOMAIN,
            self.chain_id,
            self.node_id,
            self.name.encode(),
            self.account_key,
            self.host.encode(),
            self.port,
            self.sequence,
        )

    @property
    def account(self) -> bytes:
        """The 20-byte address of the account, or empty."""
        return address_of(self.account_key) if self.account_key else b""

    @property
    def address(self) -> PeerAddress | None:
        """Where to dial the peer, if anywhere."""
        return PeerAddress(self.node_id, self.host, self.port) if self.host else None

    def addresses(self, tracker_host: str) -> tuple[PeerAddress, ...]:
        """Return the addresses at which to dial the peer, the likeliest first.

        `tracker_host` is where the caller reaches the tracker. Loopback in a record means the tracker's machine.
        """
        hosts = hosts_to_dial(self.host, self.seen_at, tracker_host) if self.host else ()
        return tuple(PeerAddress(self.node_id, host, self.port) for host in hosts)

    def signed(self, signer: Signer) -> PeerRecord:
        """Return a copy with the signature."""
        return replace(self, signature=signer.sign(self.digest))

    def to_wire(self) -> wire.PeerRecord:
        """Return the protobuf message."""
        return wire.PeerRecord(
            chain_id=self.chain_id,
            node_id=self.node_id,
            name=self.name,
            account_key=self.account_key,
            host=self.host,
            port=self.port,
            sequence=self.sequence,
            signature=self.signature,
            seen_at=self.seen_at,
        )

    @classmethod
    def from_wire(cls, message: wire.PeerRecord, chain_id: int, verifier: Verifier = _VERIFIER) -> PeerRecord:
        """Decode a record and verify its shape, chain and signature. Raises PeerFault."""
        if message.chain_id != chain_id:
            raise PeerFault("wrong-chain", f"a record of chain {message.chain_id}")
        if len(message.node_id) != NODE_ID_BYTES:
            raise DecodeError("bad-record", "node id of the wrong size")
        if not message.name:
            raise DecodeError("bad-name", "a record needs a name")
        if message.account_key:
            if len(message.account_key) != COMPRESSED_KEY_BYTES:
                raise DecodeError("bad-record", "account key of the wrong size")
            address_of(message.account_key)  # raises if the key is invalid
        check_host(message.host, message.port)
        if message.seen_at:
            check_host(message.seen_at, message.port)
        record = cls(
            chain_id=message.chain_id,
            node_id=message.node_id,
            name=check_peer_name(message.name),  # raises if the name is too long or not printable
            account_key=message.account_key,
            host=message.host,
            port=message.port,
            sequence=message.sequence,
            signature=message.signature,
            seen_at=message.seen_at,
        )
        # A `Claim` is (public key, digest, signature), and it `holds` if the signature is valid.
        if not verifier.holds(Claim(record.node_id, record.digest, record.signature)):
            raise PeerFault("bad-signature", f"record of {record.node_id.hex()[:16]}")
        return record


def leave_digest(chain_id: int, node_id: bytes, sequence: int) -> bytes:
    """Return the digest that a leaving node signs."""
    return digest_of(LEAVE_DOMAIN, chain_id, node_id, sequence)
