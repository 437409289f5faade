"""web3.py's own node tests over HTTP, except those for geth's admin methods (servers and peers)."""

from web3._utils import module_testing as theirs
from web3._utils.module_testing.web3_module import AsyncWeb3ModuleTest

WIRE = "http"


class Named:
    def _check_web3_client_version(self, version):
        assert "Raclette" in version


class TestWeb3(Named, theirs.Web3ModuleTest): ...


class TestEth(theirs.EthModuleTest): ...


class TestNet(theirs.NetModuleTest): ...


class TestTxPool(theirs.GoEthereumTxPoolModuleTest): ...


class TestDebug(theirs.GoEthereumDebugModuleTest): ...


class TestAsyncWeb3(Named, AsyncWeb3ModuleTest): ...


class TestAsyncEth(theirs.AsyncEthModuleTest): ...


class TestAsyncNet(theirs.AsyncNetModuleTest): ...


class TestAsyncTxPool(theirs.GoEthereumAsyncTxPoolModuleTest): ...


class TestAsyncDebug(theirs.GoEthereumAsyncDebugModuleTest): ...
