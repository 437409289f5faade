"""The faucet: an operator's account that funds new users, within limits that survive restarts."""

from raclette.live.faucet.faucet import Faucet, FaucetLimits
from raclette.live.faucet.grants import Grant, GrantBook
from raclette.live.faucet.keys import load_account_key

__all__ = ["Faucet", "FaucetLimits", "Grant", "GrantBook", "load_account_key"]
