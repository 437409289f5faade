"""Records of transactions whose outcome a command did not see, stored in the wallet's folder.

A script that retries a command must not pay twice: the repeated command reports the first payment's outcome and sends
no new one. The record is written before submission, so it also covers a killed command.
"""

import time
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import Any

from raclette.primitives.text import TextError
from raclette.store.files import make_folder, write_file
from raclette.store.text_files import read_text
from raclette.wallet.client import RpcClient
from raclette.wallet.pending_transactions import AlreadyPending, Sent
from raclette.wallet.rpc_errors import RpcError
from raclette.wallet.rpc_retries import SEND

# After a longer pause an equal command of a script is a new payment, such as next month's rent.
RETRIES_S = 12 * 3_600


class Unfinished:
    """The record of one payment, identified by its full request."""

    def __init__(self, wallet: Path, *request: object) -> None:
        self._path = wallet / "waiting" / sha256(repr(request).encode()).hexdigest()

    def keep(self, sent: Sent) -> None:
        """Remember the payment, if the folder can be written."""
        with suppress(OSError):
            make_folder(self._path.parent)
            write_file(self._path, f"{sent.raw.hex()} {'' if sent['nonce'] is None else sent['nonce']}\n", 0o600)

    def forget(self) -> None:
        """Delete the record after the outcome has been reported."""
        with suppress(OSError):
            self._path.unlink()

    async def result(self, client: RpcClient, *, may_be_new: bool) -> dict[str, Any] | None:
        """Return hash, nonce, block and success of the payment and forget it, if a block contains it by now.

        If the node does not know it, it is resent and returned as `Sent`. Returns None if there is no record, the node
        refuses it, or `may_be_new` and RETRIES_S have passed. Raises WaitsAlready if it is still pending.
        """
        try:
            raw, _, nonce = read_text(self._path).strip().partition(" ")
            sent = Sent(bytes.fromhex(raw), int(nonce) if nonce else None)
            is_old = time.time() - self._path.stat().st_mtime > RETRIES_S
        except (OSError, ValueError, TextError):
            return None
        receipt = await client.call("eth_getTransactionReceipt", sent["hash"])
        if receipt is not None:
            self.forget()
            if is_old and may_be_new:
                return None
            block, succeeded = int(receipt["blockNumber"], 16), receipt["status"] == "0x1"
            return {**sent, "block": block, "succeeded": succeeded, "sent_before": True}
        if await client.call("eth_getTransactionByHash", sent["hash"]) is None:
            try:
                await client.call(SEND, "0x" + sent.raw.hex())
            except RpcError:  # another transaction has its nonce or its coins, or the money is gone
                self.forget()
                return None
            return sent
        self.keep(sent)  # the pause begins again
        raise AlreadyPending(sent["hash"])
