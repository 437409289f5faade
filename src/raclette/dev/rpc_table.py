"""Assembly of a development chain's RPC methods: those of a node plus the test-only ones.

To serve a chain:

    dev = DevChain(make_genesis(Plan()))
    backend = DevBackend(dev)
    server = RpcServer(backend, RpcConfig(port=0, limits=LIMITS), methods_of(backend))
"""

from collections.abc import Callable

from raclette.dev.backend import DevBackend
from raclette.dev.block_building import BlockBuilding
from raclette.dev.controls import Controls
from raclette.dev.editing import Editing
from raclette.dev.info_methods import InfoMethods
from raclette.dev.method_prefixes import add_aliases
from raclette.dev.plan import LIMITS, Plan, keys_of, make_genesis
from raclette.dev.signing import Signing
from raclette.rpc.methods import method_table
from raclette.rpc.table import MethodTable

__all__ = ["LIMITS", "Plan", "keys_of", "make_genesis", "methods_of"]


def methods_of(
    backend: DevBackend, plan: Plan | None = None, warn: Callable[[str], None] = lambda line: None
) -> MethodTable:
    """Return the method table. `plan` is for chains made by `anvil_reset`; `warn` gets a forked node's errors."""
    table = method_table()
    signing = Signing(backend, keys_of(backend.dev.genesis))
    info = InfoMethods(backend, plan or Plan(), warn)
    for group in (signing, Controls(backend, signing), Editing(backend), BlockBuilding(backend), info):
        group.register(table)
    add_aliases(table)
    local_methods = dict(table.methods)

    def update_forwarding() -> None:
        """On a fork, wrap the methods so that requests about old blocks go to the remote node; else unwrap them."""
        origin = backend.dev.origin
        if origin is None:
            table.methods.update(local_methods)
            return
        from raclette.dev.fork.forwarding import Forwarder

        table.methods.update(Forwarder(origin).methods(local_methods))

    backend.on_chain_replaced = update_forwarding
    update_forwarding()
    return table
