"""The variant of the `community` ledger that runs EVM contracts.

Its *host*, the base ledger that executes every transaction, is `evm` instead of `bank`. Its *parts* are the embedded
ledgers for elections, entries and file stamps, each at its own address. Contracts cannot call parts: to a contract,
those addresses are empty accounts.
"""

from raclette.chain.transaction import EthereumTransaction, intrinsic_gas
from raclette.ledgers.community.community import Community
from raclette.ledgers.evm.contract import Message
from raclette.ledgers.evm.envelope import message_of
from raclette.ledgers.evm.ledger import Evm


class ContractCommunity(Community, Evm):
    """`evm` with parts and a gas limit per sender. By the order of the bases, `Community`'s `super()` is `Evm`."""

    # The genesis parameters and the queries that `Community` passes on to the host, extended by those of `Evm`.
    host_parameters = (*Community.host_parameters, "fork", "forkFields", "market", "targetGasLimit")
    host_queries = (*Community.host_queries, "market")

    def message(self, sender: bytes, detail: EthereumTransaction) -> Message:
        """Convert a transaction to the message that the EVM executes. Raises Refused.

        The EVM would charge a transaction to a part only Ethereum's intrinsic gas. The rest of the part's price is
        passed to `message_of` as a surcharge.
        """
        part = self._part_for(detail)
        if part is None:
            return super().message(sender, detail)
        return message_of(sender, detail, part.ledger.gas_for(detail.to, detail.data) - intrinsic_gas(detail.data))
