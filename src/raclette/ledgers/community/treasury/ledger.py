"""The `community` ledger with a *treasury*: its own currency, a list of members, invitations and recovery.

A ledger is the application that executes a chain's transactions. In this one, only members can be paid. Genesis fixes
the money supply (the *ceiling*), and the *reserve* account holds the part not yet issued. An *action* is a command in
the data of a transaction to the reserve:

- `Issue` moves money from the reserve to a treasurer.
- `Invite` registers single-use keys, each of which can send one `Join` to admit a member.
- `Recover` proposes to move an account to a new key. The old key may `Refuse`, and an administrator may `Cancel`.
  Otherwise the new key sends `Claim` after a waiting time.

`action_of(transaction.detail)` parses the action from the decoded fields; it returns None for other transactions.
An action's form is checked in `decode`. `_check_rules` decides on the parent block's state whether a block may include
it. `_execute_action` checks again, since earlier transactions of the block may have invalidated it.
TRE-n are rules of spec/treasury.md.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, assert_never

from raclette.chain.address_index import MET, Mention
from raclette.chain.dict_state import DictState
from raclette.chain.genesis import GAS_LIMIT_DEFAULT, owners_of, quantity
from raclette.chain.ledger import BlockContext, Execution, StateReader, StateWriter, Transaction
from raclette.chain.receipt import Receipt
from raclette.ledgers.accounts import address_argument, check_keys, read_flag
from raclette.ledgers.bank.account import encode_account
from raclette.ledgers.bank.bank import SUPPLY_WEI_MAX
from raclette.ledgers.community.community import Community
from raclette.ledgers.community.treasury import effects, queries, records, voters
from raclette.ledgers.community.treasury.actions import (
    RESERVE,
    Action,
    Cancel,
    Claim,
    Invite,
    Issue,
    Join,
    Recover,
    Refuse,
    action_of,
)
from raclette.ledgers.community.treasury.rules import Rules, check_time, grantees_of
from raclette.ledgers.community.treasury.settings import PATH, read_settings
from raclette.ledgers.permissions import CONNECT, ISSUE, SEND, Change, Permissions, change_data, read_permissions
from raclette.ledgers.traits import CONTRACTS, TREASURY
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import checksum_address
from raclette.primitives.rlp import int_to_bytes


class TreasuryCommunity(Community):
    """A community with its own currency. Implements `chain.ledger.Ledger`.

    `Community` supplies payments, `supply`, a daily gas limit per sender, and `permission_rules` (who may send, issue
    or administer). It embeds other ledgers, such as elections; the treasury cannot be one, since they see no balances.
    """

    # The queries that `Community` does not forward to its embedded ledgers.
    host_queries = (*Community.host_queries, *queries.QUERIES)

    def __init__(
        self,
        chain_id: int,
        *,
        base_fee: int = 0,
        gas_limit: int = GAS_LIMIT_DEFAULT,
        parameters: Mapping[str, Any] | None = None,
    ) -> None:
        """Read `treasury`, and give `Community` the other parameters. Raises ConfigError."""
        remaining = dict(parameters or {})
        self.settings = read_settings(remaining.pop(TREASURY, None))
        self.own_currency = self.settings.currency
        if read_flag(remaining, CONTRACTS):
            raise ConfigError(f"{PATH} cannot be combined with contracts, which could pay non-members")
        super().__init__(chain_id, base_fee=base_fee, gas_limit=gas_limit, parameters=remaining)
        if self.permission_rules is None or not {SEND, ISSUE} <= set(self.permission_rules.names):
            raise ConfigError(f"{PATH} needs the keys admin, send and issue in config.ledger.permissions")
        self._permissions = self.permission_rules  # the same object, typed without None
        self._rules = Rules(self.settings, self._permissions)

    def _read_permissions(self, parameters: Mapping[str, Any]) -> Permissions | None:
        """Create the permission rules with the treasury's hooks; the base class's constructor calls this.

        `check_first` runs before each check of a transaction's permissions. `is_own_change` marks the transactions
        after whose block the mempool must check its pending ones again.
        """
        return read_permissions(
            parameters,
            elections=True,  # this flag and the next name the ledger's features, which have permissions of their own
            treasury=True,
            is_invited=self._is_invited,
            check_first=self._check_rules,
            is_own_change=lambda transaction: action_of(transaction.detail) is not None,  # TRE-19
        )

    def _check_rules(self, transaction: Transaction, state: StateReader) -> None:
        """Forward to the rules, which need the permissions and are therefore created after them."""
        self._rules.check(transaction, state)

    def genesis(self, alloc: Mapping[str, Any]) -> dict[bytes, bytes]:
        """Build the initial state. The reserve is neither a member nor a voter (TRE-2). Raises ConfigError."""
        # `alloc` lists the initial accounts under hex strings. Map each address, as bytes, to its string.
        alloc_keys = dict(zip(owners_of(alloc), alloc, strict=True))
        reserve = _read_reserve_balance(alloc, alloc_keys.pop(RESERVE, None))
        member_alloc = {key: alloc[key] for key in alloc_keys.values()}
        state = DictState(super().genesis(member_alloc))
        # The base class did not see the reserve, so add it here. None stores no record.
        state.set(RESERVE, encode_account(nonce=0, balance=reserve) if reserve else None)
        # The first members are the accounts of `alloc`, and all others to which genesis gives a permission.
        founders = set(alloc_keys)
        for name in self._permissions.names:
            # The holders of `connect` are nodes, not accounts.
            founders.update(() if name == CONNECT else self._permissions.first_holders(name, member_alloc))
        for account in sorted(founders):
            if records.is_reserved(account):  # the address range of services such as the reserve
                raise ConfigError(f"{checksum_address(account)} is reserved; remove it from alloc and permissions")
            records.add_member(account, state)
        for account in (*alloc_keys, RESERVE):
            # `step` is the currency's smallest amount, in wei.
            if (balance := records.balance_of(account, state)) % self.own_currency.step:
                raise ConfigError(
                    f"alloc gives {checksum_address(account)} {self.own_currency.show(balance)}; "
                    f"accepted: at most {self.own_currency.decimals} decimals"
                )
        ceiling = self.supply(state.entries.items())
        if not 0 < ceiling <= SUPPLY_WEI_MAX:
            raise ConfigError(
                f"the balances in alloc, including the reserve's, add up to {ceiling} wei; "
                f"accepted: 1 to {SUPPLY_WEI_MAX}"
            )
        state.set(records.CEILING, int_to_bytes(ceiling))
        return state.entries

    def decode(self, raw: bytes) -> Transaction:
        """Decode, and refuse a priority fee, too many decimals or a malformed action. Raises only Refused."""
        transaction = super().decode(raw)
        self._rules.check_form(transaction)
        return transaction

    def mentions(self, transaction: Transaction, receipt: Receipt) -> Iterable[Mention]:
        """Yield the accounts whose history lists this transaction. `MET` means involved, but not as the sender."""
        yield from super().mentions(transaction, receipt)
        action = action_of(transaction.detail) if receipt.succeeded else None
        match action:
            case Recover(old, new):
                yield from (Mention(MET, old), Mention(MET, new))
            case Join(account) | Cancel(account) | Claim(account):
                yield Mention(MET, account)
            case Issue() | Invite() | Refuse() | None:
                pass
            case _:
                assert_never(action)

    def _is_invited(self, transaction: Transaction, state: StateReader) -> bool:
        """Return whether the transaction is allowed even if its sender lacks the permission `send`.

        `Join` comes from an invitation's key, `Claim` from a recovery's new key, and `Refuse` from its old key, which
        may have had `send` revoked. `Rules.check` has already verified those senders.
        """
        action = action_of(transaction.detail)
        return super()._is_invited(transaction, state) if action is None else isinstance(action, Join | Refuse | Claim)

    def check_at(self, transaction: Transaction, state: StateReader, timestamp: int) -> None:
        """Raise Refused if the sender is over its daily gas limit. Refusing a recovery is exempt (TRE-15)."""
        if not isinstance(action_of(transaction.detail), Refuse):
            super().check_at(transaction, state, timestamp)

    def check_submission(self, transaction: Transaction, state: StateReader, timestamp: int) -> None:
        """Raise Refused for an expired invitation or an early claim, which would fail in a block (TRE-18).

        The mempool applies this only to the node's own clients. From a peer, such an action is accepted.
        """
        if (action := action_of(transaction.detail)) is not None:
            check_time(transaction.sender, action, state, timestamp)

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        """Execute the block's payments and changes of permissions, and then its actions in order (TRE-9)."""
        # To the base class, an action is a payment of 0: it uses the nonce and gets a receipt, which is amended below.
        result = super().execute(context, transactions, state, strict=strict)
        # An account that gets a permission joins the list of members. `change_data` is None for other transactions.
        for transaction, receipt in zip(result.included, result.receipts, strict=True):
            if receipt.succeeded and (data := change_data(transaction)) is not None:
                for account in grantees_of(Change.decode(data)):
                    records.add_member(account, state)
        for index, transaction in enumerate(result.included):
            if (action := action_of(transaction.detail)) is not None:
                receipt = result.receipts[index]
                result.receipts[index] = self._execute_action(
                    transaction.sender, action, receipt, state, context.timestamp
                )
        return result

    def _execute_action(self, sender: bytes, action: Action, receipt: Receipt, state: StateWriter, now: int) -> Receipt:
        """Check an action again on the block's state and time, apply it if valid, and return its updated receipt."""
        try:
            self._rules.check_action(sender, action, state)
            check_time(sender, action, state, now)
        except Refused:
            return receipt._replace(succeeded=False)  # the block stays valid, and the nonce used
        # Only `Recover` uses this time. If recovery is off (None), the check above has refused that action.
        recovery_claimable_at = now + (self.settings.recovery_seconds or 0)
        transfers = effects.apply(sender, action, state, recovery_claimable_at)
        return receipt._replace(moves=transfers)  # the payments that the action caused

    def query(self, path: str, arguments: Sequence[Any], state: StateReader) -> Any:
        """Answer a query of the treasury or of `Community`. Raises Misuse."""

        def ballot_of(account: bytes) -> Any:
            return self.query("ballot", [arguments[0], f"0x{account.hex()}"], state)

        if path == "member_tally" and len(arguments) == 1:
            tally = super().query("tally", arguments, state)
            has_recovery = self.settings.recovery_seconds is not None
            return voters.member_tally(tally, ballot_of, state) if tally and has_recovery else tally
        if path == "earlier_ballot" and len(arguments) == 2:
            return voters.earlier_ballot(address_argument(arguments[1]), ballot_of, state)
        if path in queries.QUERIES:
            return queries.answer(self.settings, path, arguments, state)
        return super().query(path, arguments, state)


def _read_reserve_balance(alloc: Mapping[str, Any], key: str | None) -> int:
    """Return the balance of the reserve, which has this key in `alloc`. Raises ConfigError."""
    if key is None or not isinstance(alloc[key], Mapping):
        raise ConfigError(
            f"{PATH} needs the reserve in alloc (the account of the money that is not yet issued); "
            f'add "{checksum_address(RESERVE)}": {{"balance": WEI}}'
        )
    check_keys(alloc[key], ("balance", "comment"), f"alloc.{key}")
    return quantity(alloc[key].get("balance", 0), f"alloc.{key}.balance", high=SUPPLY_WEI_MAX)
