"""A PBFT chain with real certificates that is built without a network: one process holds all validators' keys.

`raclette lab bench join` and tests use it to make long chains quickly. A *certificate* is a quorum's COMMIT signatures,
which prove a block final. A *term* is the period of one validator set; `Term.labelled` marks a certificate with its
term.
"""

import json
from pathlib import Path

from raclette.chain.chain import Chain, ChainCallbacks, no_reward
from raclette.chain.genesis import Genesis
from raclette.chain.header import ZERO_NONCE, Header
from raclette.chain.presets import SAMPLE_BALANCE, sample_key
from raclette.chain.transaction import sign_transaction
from raclette.deploy.genesis_defaults import with_common_contracts
from raclette.engine.contract import Draft
from raclette.ledgers import ledger_of, traits_of
from raclette.live.open_database import open_database
from raclette.primitives.hashing import ZERO_HASH, sha256
from raclette.primitives.signing import Ed25519Signer
from raclette.protocols.pbft.codec import Codec
from raclette.protocols.pbft.quorum import Committee
from raclette.protocols.pbft.statement import Statement
from raclette.protocols.terms import Term, Terms
from raclette.store.files import write_file

# Anyone can derive these private keys, so they are only for benchmarks and tests.
VALIDATORS = tuple(Ed25519Signer(sha256(b"raclette benchmark validator %d" % number)) for number in range(4))
_SIGNERS = {signer.public_key: signer for signer in VALIDATORS}


def account(number: int) -> bytes:
    """Return the address of an account of the genesis file. Account 0 sends all transfers."""
    return sha256(b"raclette benchmark account %d" % number)[:20] if number else sample_key(0).address


def write_genesis(file: Path, accounts: int, ledger: str = "bank") -> None:
    """Write a genesis file with four validators, this many funded accounts, and the contracts of a new network."""
    alloc = {f"0x{account(number).hex()}": {"balance": str(SAMPLE_BALANCE + number)} for number in range(accounts)}
    parameters = {"validators": [f"0x{node_id.hex()}" for node_id in _SIGNERS]}
    traits = traits_of(ledger)
    rules = dict(traits.recommended) if traits.contracts else {}
    genesis = Genesis("pbft", ledger, protocol_parameters=parameters, ledger_parameters=rules, alloc=alloc)
    write_file(file, json.dumps(with_common_contracts(genesis).to_json()))


def certify(term: Term, header: Header) -> bytes:
    """Return a quorum's COMMITs for a block, without the term's label."""
    committee = Committee(term.record.validators, term.domain)
    statement = Statement(view=0, height=header.number, block_hash=header.hash)
    digest = committee.commit_digest(statement)
    votes = tuple((seat, _SIGNERS[committee.ids[seat]].sign(digest)) for seat in range(committee.quorum))
    return Codec(committee, window=1).encode_finality(statement, votes, descendants=())


class SignedChain:
    """Builder of a chain in `data_dir`, from a genesis file that `write_genesis` made.

    One block in `every` has a transfer, and the others are empty. The caller must call `close`.
    """

    def __init__(self, genesis: Path, data_dir: Path, accounts: int, every: int = 1) -> None:
        self._blocks_per_transfer = every
        origin = open_database(genesis, data_dir, with_chain=True)
        rules, first, self.store, self._accounts = origin.genesis, origin.first_block(), origin.store, accounts
        callbacks = ChainCallbacks(no_reward)
        # The genesis state can be empty here, since `open_database` has initialised the store.
        self.chain = Chain.open(self.store, first, {}, ledger_of(rules), chain_id=rules.chain_id, callbacks=callbacks)
        self.terms = Terms.of_genesis(rules, first.header).restored(self.chain, resets=())

    def adopt(self, mix_hash: bytes = ZERO_HASH, nonce: bytes = ZERO_NONCE) -> Header:
        """Add a block without making it final."""
        chain, number = self.chain, self.chain.head.number
        transfers = () if number % self._blocks_per_transfer else (self._transfer(number // self._blocks_per_transfer),)
        proposer = self.terms.current.record.validators[0]
        draft = Draft(timestamp=number + 1, extra_data=proposer, mix_hash=mix_hash, nonce=nonce, transactions=transfers)
        block = chain.build(chain.head, draft)
        chain.check(block)
        chain.adopt(block.hash)
        return block.header

    def _transfer(self, nonce: int) -> bytes:
        chain, to = self.chain, account(nonce % self._accounts)
        return sign_transaction(
            sample_key(0), chain_id=chain.chain_id, nonce=nonce, to=to, value=1, gas=21_000, max_fee=chain.head.base_fee
        )

    def extend(self, count: int) -> None:
        """Add this many final blocks."""
        term = self.terms.current
        for _ in range(count):
            header = self.adopt()
            self.chain.finalize(header.hash, term.labelled(certify(term, header)))

    def close(self) -> None:
        """Write the last state and close the database."""
        self.chain.flush()
        self.store.close()
