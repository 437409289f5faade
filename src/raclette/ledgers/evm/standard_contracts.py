"""Standard contracts that Ethereum tools expect at fixed addresses. New chains have them in genesis."""

from collections.abc import Mapping
from functools import cache

from raclette.ledgers.evm.contracts import contract_called

# Deploys contracts at addresses derived from their code; `forge script` needs it. Source:
# github.com/Arachnid/deterministic-deployment-proxy.
FACTORY = "0x4e59b44847b379578588920cA78FbF26c0B4956C"
_FACTORY_CODE = "0x7f" + "ff" * 31 + "e03601600081602082378035828234f58015156039578182fd5b8082525050506014600cf3"
# Batches calls, for `multicall` of viem and others.
MULTICALL = "0xcA11bde05977b3631167028862bE2a173976CA11"
# In the creation code of a contract without a constructor, the runtime code follows this byte.
_INVALID_OPCODE = b"\xfe"


@cache
def common_contracts() -> Mapping[str, Mapping[str, str]]:
    """Return the standard contracts as entries of `alloc`, the initial accounts in a genesis file."""
    # The bundled contract comes as creation code, but an account stores only the runtime code.
    code = contract_called("Multicall").code.partition(_INVALID_OPCODE)[2]
    return {FACTORY: {"code": _FACTORY_CODE}, MULTICALL: {"code": "0x" + code.hex()}}
