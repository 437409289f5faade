"""One-sentence summaries of transactions, made of parts that pages can link.

A summary is a `Story`, such as `(AccountRef(ann), " paid ", AccountRef(bo), " ", Coins(5))`. The first part is the
sender, and the second begins with a verb that must be in `_INFINITIVES`. The private helpers return the sentence
without the sender.

A *ledger* is a chain's application. It decodes a transaction into `detail`: an `EthereumTransaction`, a `Spend` of
UTXOs, or an `Entry` of signed data. An Ethereum transaction uses a built-in feature, such as names or elections, by
sending data to that feature's *system address* (`*_ADDRESS`). `transaction_stories.story_of` chooses between the two
entry points, `summarise` and `summarise_treasury`.
"""

from contextlib import suppress
from typing import NamedTuple, assert_never

from raclette.chain.ledger import Ledger, Transaction
from raclette.chain.transaction import EthereumTransaction
from raclette.chain.validator_registry import ROLL_ADDRESS
from raclette.explorer.tokens import Token
from raclette.ledgers import capabilities_of, permissions
from raclette.ledgers.bank import directory
from raclette.ledgers.coins.script import owner_of
from raclette.ledgers.coins.transaction import Request, RollChange, Spend
from raclette.ledgers.community.entries import ENTRIES_ADDRESS
from raclette.ledgers.community.notary import NOTARY_ADDRESS
from raclette.ledgers.community.part import PartTransaction
from raclette.ledgers.community.treasury import actions as treasury
from raclette.ledgers.data.entry import Entry, change_data
from raclette.ledgers.evm.abi import Decoded
from raclette.ledgers.evm.addresses import created_address
from raclette.ledgers.poll.actions import POLL_ADDRESS, Commit, Enrol, Open, Reveal, Vote, decode_action
from raclette.ledgers.poll.secret import actions as secret
from raclette.ledgers.traits import ELECTIONS
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.sealed_memos import MEMO_OVERHEAD_BYTES, is_sealed
from raclette.primitives.shared_file import SharedFile

# Functions that move or approve tokens.
_TOKEN_FUNCTIONS = (
    "transfer(address,uint256)",
    "approve(address,uint256)",
    "mint(address,uint256)",
    "transferFrom(address,address,uint256)",
)
# The infinitive of each verb that follows the sender in a summary.
_INFINITIVES = {
    "admitted": "admit",
    "allowed": "allow",
    "called": "call",
    "cast": "cast",
    "cancelled": "cancel",
    "created": "create",
    "decrypted": "decrypt",
    "deregistered": "deregister",
    "ended": "end",
    "enrolled": "enrol",
    "extended": "extend",
    "granted": "grant",
    "invited": "invite",
    "issued": "issue",
    "minted": "mint",
    "moved": "move",
    "opened": "open",
    "paid": "pay",
    "proposed": "propose",
    "published": "publish",
    "refused": "refuse",
    "registered": "register",
    "removed": "remove",
    "replaced": "replace",
    "restarted": "restart",
    "revealed": "reveal",
    "revoked": "revoke",
    "sent": "send",
    "stamped": "stamp",
    "took": "take",
    "voted": "vote",
    "withdrew": "withdraw",
    "wrote": "write",
}
# Characters of an entry that a summary shows.
EXCERPT_CHARS = 60


class AccountRef(NamedTuple):
    """An account, which a page can show as a link."""

    address: bytes


class Coins(NamedTuple):
    """An amount, in wei."""

    wei: int


class TokenAmount(NamedTuple):
    """An amount of a contract's token."""

    amount: int
    token: Token
    contract: bytes


class Quoted(NamedTuple):
    """Text supplied by a user."""

    text: str


class Choice(NamedTuple):
    """A choice of an election, numbered from 0."""

    election: str
    number: int


type Part = str | AccountRef | Coins | TokenAmount | Quoted | Choice
type Story = tuple[Part, ...]


def summarise(
    transaction: Transaction, call: Decoded | None = None, token: Token | None = None, ledger: Ledger | None = None
) -> Story:
    """Summarise a transaction. `call` is its decoded call, if known. Pass `token` only if `is_token_call(call)`.

    If `ledger` has no elections or no permissions, the system address of that feature counts as a plain account. If
    `ledger` is None, both features are assumed.
    """
    match transaction.detail:
        case EthereumTransaction() as detail:
            return AccountRef(transaction.sender), *_summarise_ethereum(transaction, detail, call, token, ledger)
        case Spend() as spend:
            return AccountRef(spend.owner), *_summarise_spend(spend)
        case Entry() as entry:
            # An entry with a special prefix changes permissions. For any other, `change_data` is None.
            action = _summarise_permission_change(change_data(transaction), ledger) or (
                " wrote ",
                Quoted(excerpt(entry.data)),
            )
            return AccountRef(entry.author), *action
        case _:
            return AccountRef(transaction.sender), " sent a transaction"


def summarise_treasury(transaction: Transaction) -> Story:
    """Summarise a transaction to the treasury, which manages a community's own currency and its members."""
    sender = AccountRef(transaction.sender)
    action = treasury.action_of(transaction.detail)
    match action:
        case treasury.Issue(amount):
            return sender, " issued ", Coins(amount)
        case treasury.Invite(amount, until, tickets):
            counted = f"{len(tickets)} invitation{'s' * (len(tickets) != 1)}"
            if not until:  # an expiry time of 0 withdraws the invitations
                return sender, f" withdrew {counted}"
            return sender, f" created {counted} with ", Coins(amount), " of starting money"
        case treasury.Join(member):
            return sender, " admitted ", AccountRef(member), " by invitation"
        case treasury.Recover(old, new):  # a recovery moves the account of a lost key to a new key
            return sender, " proposed the recovery of ", AccountRef(old), " by the key ", AccountRef(new)
        case treasury.Refuse():
            return sender, " refused a recovery"
        case treasury.Cancel(old):
            return sender, " cancelled the recovery of ", AccountRef(old)
        case treasury.Claim(old):  # completes a recovery
            return sender, " took over ", AccountRef(old)
        case None:  # no data: a plain payment into the treasury's reserve
            return sender, " withdrew ", Coins(transaction.detail.value), " from circulation"
        case _:
            assert_never(action)


def as_attempt(story: Story, prefix: str) -> Story:
    """Reword a summary whose action has not happened: with `prefix` "tried to", "paid" becomes "tried to pay"."""
    sender, action, *rest = story
    verb = str(action).split()[0]
    return sender, str(action).replace(verb, f"{prefix} {_INFINITIVES[verb]}", 1), *rest


def has_encrypted_memo(transaction: Transaction) -> bool:
    """Return whether the transaction carries an encrypted message."""
    return isinstance(transaction.detail, EthereumTransaction) and is_sealed(transaction.detail.data)


def only_authorizes(detail: EthereumTransaction) -> bool:
    """Return whether the transaction carries EIP-7702 authorizations, and neither money nor call data."""
    return bool(detail.authorizations) and not detail.value and not detail.data


def summarise_authorizations(detail: EthereumTransaction) -> Story:
    """Summarise a transaction's authorizations, without its sender and without saying whether they were applied."""
    carried = "an authorization" if len(detail.authorizations) == 1 else "authorizations"
    return (f" sent {carried} to set or revoke an account's delegate",)


def memo_length(transaction: Transaction) -> int:
    """Return the plaintext length of an encrypted message."""
    return len(transaction.detail.data) - MEMO_OVERHEAD_BYTES


def _summarise_ethereum(
    transaction: Transaction,
    detail: EthereumTransaction,
    call: Decoded | None,
    token: Token | None,
    ledger: Ledger | None,
) -> Story:
    """Summarise by the first rule that fits. System addresses come before the rules for any recipient."""
    if detail.to is None:
        return " created the contract ", AccountRef(created_address(transaction.sender, detail.nonce))
    if detail.to == directory.DIRECTORY_ADDRESS:
        # The name follows a public key of 33 bytes.
        return " registered the name ", Quoted(excerpt(detail.data[33:]))
    if detail.to == ROLL_ADDRESS:  # the validator registry
        return (" registered a validator",) if detail.data else (" deregistered a validator",)
    if not detail.value and (change := _summarise_permission_change(permissions.change_data(transaction), ledger)):
        return change
    if detail.to == POLL_ADDRESS and (ledger is None or ELECTIONS in capabilities_of(ledger)):
        return _summarise_election_action(detail.data, transaction.sender)
    # The next two addresses are special only on the ledger `community`, which combines several ledgers (its parts) and
    # decodes their transactions as `PartTransaction`.
    if isinstance(transaction, PartTransaction) and detail.to == ENTRIES_ADDRESS:
        return " wrote ", Quoted(excerpt(detail.data))
    if isinstance(transaction, PartTransaction) and detail.to == NOTARY_ADDRESS:
        return " stamped a file with the SHA-256 ", Quoted(detail.data.hex())
    payment: Story = (" paid ", AccountRef(detail.to), " ", Coins(detail.value))
    if is_sealed(detail.data):  # the data is an encrypted message
        memo: Story = (" sent ", AccountRef(detail.to), " an encrypted message")
        return (*payment, ", with an encrypted message") if detail.value else memo
    if only_authorizes(detail):
        return summarise_authorizations(detail)
    if not detail.data:
        return payment
    if call is not None and token is not None and not detail.value:
        return _summarise_token_call(call, token, detail.to)
    called: Story = (Quoted(call.entry.name), " of ") if call else ()  # `entry` is the function in the ABI
    sent: Story = (" with ", Coins(detail.value)) if detail.value else ()
    return " called ", *called, AccountRef(detail.to), *sent


def _summarise_permission_change(data: bytes | None, ledger: Ledger | None) -> Story:
    """Summarise a change of permissions; return () if `data` does not encode one, or the ledger has no permissions."""
    if data is None or (ledger is not None and permissions.permissions_of(ledger) is None):
        return ()
    try:
        is_grant, names, (first, *others) = permissions.Change.decode(data)
    except Refused:
        return ()
    action = f" granted {', '.join(names)} to " if is_grant else f" revoked {', '.join(names)} from "
    # `names` are permissions. Their holders, `first` and `others`, are node ids for CONNECT, and otherwise accounts.
    subject = f"node 0x{first.hex()[:8]}…" if permissions.CONNECT in names else AccountRef(first)
    return action, subject, *([f" and {len(others)} more"] if others else [])


def is_token_call(call: Decoded) -> bool:
    """Return whether a call has the signature of a standard function that moves or approves tokens."""
    return call.entry.signature in _TOKEN_FUNCTIONS


def _summarise_token_call(call: Decoded, token: Token, contract: bytes) -> Story:
    """Summarise a token call; the last argument of each such function is the amount."""
    *accounts, amount = call.values
    tokens, first, last = TokenAmount(amount, token, contract), AccountRef(accounts[0]), AccountRef(accounts[-1])
    match call.entry.name:
        case "mint":
            return " minted ", tokens, " for ", last
        case "approve":
            return " allowed ", last, " to spend ", tokens
        case "transferFrom":
            return " moved ", tokens, " from ", first, " to ", last
        case _:
            return " sent ", tokens, " to ", last


def _summarise_election_action(data: bytes, sender: bytes) -> Story:
    """Summarise an action in the election `name`. Those from `secret` belong to elections with encrypted ballots."""
    try:
        action = decode_action(data, sender)
    except Refused:
        return (" sent an action that cannot be read",)
    match action:
        case Open(election):
            return " opened the election ", Quoted(_text(election.question))
        case Enrol(name, voters):
            return f" enrolled {len(voters)} voter{'s' * (len(voters) != 1)} for ", Quoted(_text(name))
        case Vote(name, choice):
            return " voted for ", Choice(_text(name), choice), " in ", Quoted(_text(name))
        case Commit(name):
            return " cast a sealed vote in ", Quoted(_text(name))
        case Reveal(name, choice):
            return " revealed a vote for ", Choice(_text(name), choice), " in ", Quoted(_text(name))
        case secret.Invite(name, voters):
            return f" invited {len(voters)} voter{'s' * (len(voters) != 1)} to ", Quoted(_text(name))
        case secret.Announce(name):
            return " opened the secret election ", Quoted(_text(name))
        case secret.Replace(name):
            return " replaced unused links of ", Quoted(_text(name))
        case secret.Restart(name):
            return " restarted the key ceremony of ", Quoted(_text(name))
        case secret.Close(name):
            return " ended the voting in ", Quoted(_text(name))
        case secret.Remove(name):
            return " removed unused links of ", Quoted(_text(name))
        case secret.Extend(name):
            return " extended the voting in ", Quoted(_text(name))
        case secret.Cancel(name):
            return " cancelled the election ", Quoted(_text(name))
        case secret.Contribute(name):
            return " took part in the key ceremony of ", Quoted(_text(name))
        case secret.Cast(name):
            return " cast an encrypted ballot in ", Quoted(_text(name))
        case secret.Decrypt(name):
            return " decrypted a share of the total of ", Quoted(_text(name))
        case secret.Publish(name):
            return " published the result of ", Quoted(_text(name))
        case _:
            assert_never(action)


def _summarise_spend(spend: Spend) -> Story:
    """Summarise a UTXO payment and its request, omitting change outputs."""
    # A spend may carry a request (`asks`), such as registering a name. Only the request can fail, while the payment
    # is always made. So the request comes first, where `as_attempt` rewords its verb.
    request = () if spend.asks is None else _summarise_request(spend.asks)
    verb = ", paying " if request else " paid "
    paid: Story = ()
    for output in spend.outputs:
        receiver = owner_of(output.lock) if output.amount else spend.owner  # an empty output is omitted like change
        if receiver != spend.owner:
            paid = (*paid, ", " if paid else verb, AccountRef(receiver), " ", Coins(output.amount))
    return (*request, *paid) or (" moved own money",)


def _summarise_request(request: Request) -> Story:
    match request:
        case RollChange(node_id):  # a change of the validator registry; an empty id leaves it
            return (" registered a validator",) if node_id else (" deregistered a validator",)
        case directory.Entry(_, name):  # (public key, name); unrelated to the `Entry` of signed data
            return " registered the name ", Quoted(name)
        case _:
            assert_never(request)


def _text(data: bytes) -> str:
    return data.decode("utf-8", "replace")


def excerpt(data: bytes, max_chars: int = EXCERPT_CHARS) -> str:
    """Return the start of `data` as text, or as hex if it is binary; for a shared file, its name and size."""
    with suppress(DecodeError):
        data = SharedFile.decode(data).summary.encode()
    try:
        # A character has up to 4 bytes. Cutting longer data may split a character, so errors are then ignored.
        text = data[: 4 * max_chars].decode("utf-8", "strict" if len(data) <= 4 * max_chars else "ignore")
        is_text = all(char.isprintable() or char in "\n\t" for char in text)
    except UnicodeDecodeError:
        is_text = False
    if not is_text:
        text = "0x" + data[:max_chars].hex()
    return text if len(text) <= max_chars else text[:max_chars] + "…"
