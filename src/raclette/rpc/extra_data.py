"""Choice of the clients that get a header's `extraData` whole.

Most protocols keep more than 32 bytes there. web3.py refuses such a block, whereas Go's ethclient computes the block's
hash from the fields and needs every byte. No single answer suits both.
"""

import re
from typing import Literal

type ExtraData = Literal["auto", "whole", "cut"]

# `User-Agent` of web3.py, of the frameworks on it, and of its transports, which show if a program sets its own headers.
_WEB3_PY = re.compile(rb"web3\.py|\b(ape|brownie|python-requests|aiohttp|websockets)/", re.IGNORECASE)


def is_whole_for(setting: ExtraData, user_agent: bytes) -> bool:
    """Return whether the client with this `User-Agent` header gets all of `extraData`."""
    return _WEB3_PY.search(user_agent) is None if setting == "auto" else setting == "whole"
