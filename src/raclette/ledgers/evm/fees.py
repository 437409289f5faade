"""Base fee and gas limit of a block, computed from its parent.

Unlike on Ethereum, proposers do not vote on the gas limit: a small chain's operators agree on a target in genesis.

Source: EIP-1559; Yellow Paper, 4.3.4 (the gas limit).
"""

from raclette.chain.header import Header

# The gas target is the limit divided by this.
_ELASTICITY = 2
# The base fee changes by at most itself divided by this.
_BASE_FEE_CHANGE_DIVISOR = 8
# The gas limit changes by less than itself divided by this.
_GAS_LIMIT_CHANGE_DIVISOR = 1024


def next_base_fee(parent: Header) -> int:
    """Return the next base fee: higher after a block above its gas target, lower after one below."""
    fee, gas_target = parent.base_fee, parent.gas_limit // _ELASTICITY
    if parent.gas_used > gas_target:
        return fee + max(fee * (parent.gas_used - gas_target) // gas_target // _BASE_FEE_CHANGE_DIVISOR, 1)
    return fee - fee * (gas_target - parent.gas_used) // gas_target // _BASE_FEE_CHANGE_DIVISOR


def next_gas_limit(limit: int, target: int) -> int:
    """Return the gas limit moved one step towards the target."""
    step = limit // _GAS_LIMIT_CHANGE_DIVISOR - 1
    return min(limit + step, target) if limit < target else max(limit - step, target)
