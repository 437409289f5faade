"""Signatures that differ at each signing, so that two equal payments are never one transaction.

`AccountKey` signs deterministically, so equal payments would have the same hash. This subclass is in `store` because
both the wallet and the faucet need it, and `primitives` may not use the system's randomness.
"""

import secrets

from raclette.primitives.keys import AccountKey

_ENTROPY_BYTES = 32


class UniqueSigner(AccountKey):
    """An account's key that adds fresh entropy to each signature (RFC 6979, section 3.6). Use it for every payment."""

    __slots__ = ()

    def __init__(self, key: AccountKey) -> None:
        super().__init__(key.secret)

    def _extra_entropy(self) -> bytes:
        return secrets.token_bytes(_ENTROPY_BYTES)
