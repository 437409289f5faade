"""Contract ABI codec: converts between Python values and call data, results, events and errors.

    token = contract_called("Token").interface
    data = token.call("transfer", receiver, 5)
    token.answer("balanceOf", result.output)

Invalid arguments raise Misuse. Malformed data from contracts or peers raises only DecodeError.

eth-abi is not used because it is slower: a call takes 27 us with it and 6 us here, and importing it would add 0.2 s to
every command that touches a contract. The tests compare this codec with it.
"""

from raclette.ledgers.evm.abi.interface import Decoded, Entry, Interface, reason_of
from raclette.ledgers.evm.abi.types import Value, decode, encode

__all__ = ["Decoded", "Entry", "Interface", "Value", "decode", "encode", "reason_of"]
