"""web3.py's own node tests over WebSocket."""

from web3._utils import module_testing as theirs
from web3._utils.module_testing.persistent_connection_provider import PersistentConnectionProviderTest
from web3._utils.module_testing.web3_module import AsyncWeb3ModuleTest

WIRE = "websocket"


class TestAsyncWeb3(AsyncWeb3ModuleTest):
    def _check_web3_client_version(self, version):
        assert "Raclette" in version


class TestAsyncEth(theirs.AsyncEthModuleTest): ...


class TestAsyncNet(theirs.AsyncNetModuleTest): ...


class TestAsyncTxPool(theirs.GoEthereumAsyncTxPoolModuleTest): ...


class TestAsyncDebug(theirs.GoEthereumAsyncDebugModuleTest): ...


class TestConnection(PersistentConnectionProviderTest): ...
