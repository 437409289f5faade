"""The EIP-7702 authorizations of a transaction, and which of them the EVM applied.

The EVM skips an invalid authorization without a record in the receipt, so the answer needs the state before the
transaction.
"""

from collections.abc import Iterator, Sequence
from functools import partial
from typing import NamedTuple

import orjson

from raclette.chain.ledger import Transaction
from raclette.explorer.reader import Reader
from raclette.ledgers.evm.admission import authority_obstacle, authorization_flaw
from raclette.ledgers.evm.contract import Authorization, Message
from raclette.ledgers.evm.records import read_account, read_code
from raclette.rpc.errors import RpcError
from raclette.rpc.methods.traces import trace_transaction
from raclette.rpc.traces.replay import ReplayedTransaction


class Authorizations(NamedTuple):
    """A transaction's authorizations, in order."""

    entries: Sequence[Authorization]
    # For each entry, why the EVM skipped it, or None if the EVM applied it. Empty without a replay of the block.
    skip_reasons: Sequence[str | None] = ()
    # Why the node could not replay the block.
    replay_error: str = ""

    @property
    def may_have_effect(self) -> bool:
        """Whether an entry was applied, or is not known to be skipped."""
        return None in self.skip_reasons if self.skip_reasons else bool(self.entries)


async def read_authorizations(reader: Reader, transaction: Transaction, *, replay: bool) -> Authorizations:
    """Return a transaction's authorizations. With `replay`, execute its block up to it to learn which were applied."""
    # On the EVM ledger, `prepared` is the transaction in the form that the EVM executes.
    message = transaction.prepared
    entries = (message.authorizations or ()) if isinstance(message, Message) else ()
    if not (entries and replay):
        return Authorizations(entries)
    try:
        reader.context.require("debug_traceTransaction")
        traced = await trace_transaction(reader.context, transaction.hash, partial(_trace, reader.view.chain_id))
    except RpcError as error:
        return Authorizations(entries, replay_error=str(error))
    return Authorizations(entries, orjson.loads(traced.text))


def _trace(chain_id: int, replayed: ReplayedTransaction) -> bytes:
    """Act as the tracer of `trace_transaction`: return the skip reasons as JSON."""
    return orjson.dumps(list(_skip_reasons(chain_id, replayed)))


def _skip_reasons(chain_id: int, replayed: ReplayedTransaction) -> Iterator[str | None]:
    """Repeat the EVM's checks: yield why each authorization was skipped, or None if it was applied."""
    message, state = replayed.message, replayed.state
    # The EVM raises the sender's nonce first, and then the signer's nonce for each authorization that it applies.
    raised_nonces = {message.sender: message.nonce + 1}
    for entry in message.authorizations or ():
        reason = authorization_flaw(entry, chain_id)
        if reason is None and entry.authority is not None:
            account = read_account(state, entry.authority)
            nonce = raised_nonces.get(entry.authority, account.nonce)
            reason = authority_obstacle(entry, nonce, read_code(state, account.code_hash))
            if reason is None:
                raised_nonces[entry.authority] = nonce + 1
        yield reason
