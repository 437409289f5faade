"""The table of all `raclette` commands, from which they can be listed and found without importing any of them.

The command line (`cli/app.py`), its help, the interactive console and the reference page all read this table.

Commands form a tree. A *path* is the tuple of words after `raclette`: ("wallet", "new") is a command in the *group*
("wallet",). To add a command, write its Typer function and put an `Entry` into `SECTIONS`; each group above it needs an
entry too. `ENTRIES` is derived from `SECTIONS`.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

Words = tuple[str, ...]


class Entry(NamedTuple):
    """A command, or a group of the commands whose names begin with its own.

    Attributes:
        name: The words after `raclette`.
        summary: One line for lists of commands.
        function: "module:function" below `raclette.cli`; empty for a group that runs nothing itself. A group with a
            function, such as `node`, is also a command.
    """

    name: str
    summary: str
    function: str = ""


# The command that an error suggests for a word that ends no command's name, or several.
SUGGESTED_COMMANDS = {
    "start": "up",
    "run": "up",
    "pay": "send",
    "transfer": "send",
    "simulate": "sim",
    "version": "--version",
    "add": "ledger add",
    "ask": "ledger query",
    "do": "ledger send",
    "elections": "election list",
    "ledgers": "ledger list",
    "mine": "chain mine",
    "open-election": "election open",
    "votes": "chain votes",
}
# Words from other tools that have no equivalent command here, and the advice that the error gives for each.
_STOP = "Ctrl-C in its terminal stops `raclette up`, `dev` or `node`; `systemctl --user stop NAME` stops a service"
ADVICE_BY_WORD = {
    "stop": _STOP,
    "down": _STOP,
    "explorer": "a node serves it, usually at http://127.0.0.1:8545/explorer; `raclette up` prints the address",
    "logs": "`raclette up` writes FOLDER/NODE/log; `journalctl --user -u NAME` shows a service's log",
}
# Heading in `raclette --help` -> its entries. In a summary, "(ledger evm)" names the ledger, that is the chain's state
# machine, that the command needs.
SECTIONS: Mapping[str, Sequence[Entry]] = {
    "Get started": (
        Entry("demo", "Watch five nodes survive a crash, then simulate the same run", "nodes.demo:demo"),
        Entry("up", "Start a network on this machine", "nodes.up:up"),
        Entry("dev", "Start a development chain for contracts", "ethereum.dev:dev"),
        Entry("docs", "Read or search the manual", "docs:docs"),
        Entry("help", "Show the help of a command", "app:help_command"),
    ),
    "Accounts": (
        Entry("wallet", "Create, import, export and list accounts"),
        Entry("wallet new", "Create an account", "accounts.wallet:new"),
        Entry("wallet import", "Import a keystore or a private key", "accounts.wallet:import_"),
        Entry("wallet export", "Show an account's private key", "accounts.wallet:export"),
        Entry("wallet list", "List the accounts", "accounts.wallet:list_"),
        Entry("wallet history", "List an account's payments, or export them as CSV", "accounts.history:history"),
        Entry("wallet use", "Set the default account", "accounts.wallet:use"),
        Entry("wallet pin", "List or add the chains that the wallet trusts", "accounts.pins:pin"),
        Entry("send", "Send coins, optionally with an encrypted message", "accounts.payments:send"),
        Entry("balance", "Show balances", "accounts.payments:balance"),
        Entry("inbox", "Read an account's encrypted messages", "accounts.payments:inbox"),
        Entry("register", "Publish an account's name, and ask a faucet for coins", "accounts.payments:register"),
        Entry("console", "Type commands at a prompt", "accounts.console:console_command"),
    ),
    "Applications": (
        Entry("contract", "Deploy, call and trace contracts (ledger evm)"),
        Entry("contract deploy", "Deploy a compiled contract", "ethereum.contracts:deploy"),
        Entry("contract call", "Call a function of a contract", "ethereum.contracts:call"),
        Entry("contract trace", "Show the calls that a transaction made", "ethereum.trace:trace"),
        Entry("election", "Open elections, vote and count (ledgers poll, community)"),
        Entry("election open", "Open an election", "elections.polls:open_election"),
        Entry("election add-voters", "Add voters to an election", "elections.polls:add_voters"),
        Entry("election vote", "Vote in an election", "elections.polls:vote"),
        Entry("election reveal", "Reveal a sealed vote", "elections.polls:reveal"),
        Entry("election tally", "Count an election's votes", "elections.polls:tally"),
        Entry("election list", "List the elections", "elections.polls:elections"),
        Entry("election mail", "Secret ballots: mail links and reminders", "elections.secret.mail:mail"),
        Entry("election turnout", "Secret ballots: list who has voted", "elections.secret.organiser:turnout"),
        Entry("election replace", "Secret ballots: replace unused links", "elections.secret.organiser:replace"),
        Entry("election remove", "Secret ballots: remove unused links", "elections.secret.corrections:remove"),
        Entry("election extend", "Secret ballots: end the voting later", "elections.secret.corrections:extend"),
        Entry("election cancel", "Secret ballots: end without a count", "elections.secret.corrections:cancel"),
        Entry("election close", "Secret ballots: end the voting now", "elections.secret.organiser:close"),
        Entry("election ceremony", "Secret ballots: make the key, as a trustee", "elections.secret.trustee:ceremony"),
        Entry("election restart", "Secret ballots: begin the ceremony again", "elections.secret.organiser:restart"),
        Entry("election decrypt", "Secret ballots: decrypt, as a trustee", "elections.secret.trustee:decrypt"),
        Entry("election verify", "Secret ballots: check ballots and result", "elections.secret.records:verify"),
        Entry("election export", "Secret ballots: write archive and record", "elections.secret.records:export"),
        Entry("treasury", "Manage a community's own money, invitations and recovery", "treasury.reports:overview"),
        Entry("treasury issue", "Put money from the reserve into circulation", "treasury.money:issue"),
        Entry("treasury withdraw", "Return money to the reserve", "treasury.money:withdraw"),
        Entry("treasury members", "List members, balances and open recoveries", "treasury.reports:members"),
        Entry("treasury books", "Show or save the movements and balances of a period", "treasury.books:books"),
        Entry("treasury invite", "Make links that each admit one member", "treasury.invitations:invite"),
        Entry("treasury invitations", "Show the status of your invitations", "treasury.invitations:invitations"),
        Entry("treasury uninvite", "Withdraw unused invitations", "treasury.invitations:uninvite"),
        Entry("treasury join", "Join a community with an invitation", "treasury.joining:join"),
        Entry("treasury recover", "Propose a new key for a lost account", "treasury.recovery:recover"),
        Entry("treasury refuse", "Stop the recovery of your own account", "treasury.recovery:refuse"),
        Entry("treasury cancel", "Stop a recovery, as an administrator", "treasury.recovery:cancel"),
        Entry("treasury claim", "Take over a lost account with the new key", "treasury.recovery:claim"),
        Entry("file", "Share, fetch and stamp files by their hash"),
        Entry("file share", "Share a file by its hash", "accounts.share:share"),
        Entry("file get", "Fetch a shared file and verify it", "accounts.share:get"),
        Entry("file unshare", "Delete this machine's copy of a shared file", "accounts.share:unshare"),
        Entry("file stamp", "Record a file's hash, and write a receipt", "accounts.stamps:stamp"),
        Entry("file verify", "Check a file's receipt, and find its stamps", "accounts.stamps:verify"),
        Entry("ledger", "List ledgers, query one, and add data or custom actions"),
        Entry("ledger list", "List the available ledgers", "laboratory.registry:ledgers"),
        Entry("ledger query", "Run a named query of the chain's ledger", "accounts.actions:ask"),
        Entry("ledger send", "Sign and submit an action of a custom ledger", "accounts.actions:do_action"),
        Entry("ledger add", "Sign data and add it to the chain (ledger data)", "accounts.entries:add"),
        Entry("ledger entries", "List the added data (ledger data)", "accounts.entries:entries"),
    ),
    "Nodes": (
        Entry("status", "Show a node's health and progress", "nodes.inspection:status"),
        Entry("chain", "Show blocks, transactions, peers and votes; mine a block"),
        Entry("chain block", "Show a block", "nodes.inspection:block"),
        Entry("chain tx", "Show a transaction's status, parties, amount and fee", "accounts.transaction:tx"),
        Entry("chain receipt", "Write or check a file that proves a transaction", "accounts.receipts:receipt"),
        Entry("chain peers", "List a node's peers", "nodes.inspection:peers"),
        Entry("chain leader", "Show the proposer of the next block", "nodes.inspection:leader"),
        Entry("chain committees", "List elected committees and their handovers", "nodes.committees:committees"),
        Entry("chain votes", "Show the open votes, and who elected past blocks", "nodes.inspection:votes"),
        Entry("chain mine", "Mine a block now", "nodes.mining:mine"),
        Entry("node", "Run a node or a tracker; enroll, back up or restore a node", "nodes.node:node"),
        Entry("node enroll", "Let a node vote with an account's stake", "nodes.enroll:enroll"),
        Entry("node backup", "Back up a server with its key, to another machine", "nodes.server_backup:backup"),
        Entry("node publish", "Start a server and let Caddy serve its pages", "nodes.server_publish:publish"),
        Entry("node restore", "Replace a lost server from its backup", "nodes.server_restore:restore"),
        Entry("node tracker", "Run a tracker for peer discovery", "nodes.node:tracker"),
        Entry("join", "Join a network and start a node", "nodes.join:join"),
        Entry("validators", "List the validators, and approve changes", "nodes.validators.commands:validators"),
        Entry("validators add", "Approve new validators, or new weights", "nodes.validators.commands:add"),
        Entry("validators remove", "Approve the removal of validators", "nodes.validators.commands:remove"),
        Entry(
            "validators replace", "Approve that a node takes a validator's place", "nodes.validators.commands:replace"
        ),
        Entry("validators change", "Approve several changes, parameters or rules", "nodes.validators.commands:change"),
        Entry("validators renew", "Approve that a restored validator votes again", "nodes.validators.commands:renew"),
        Entry("validators approve", "Approve an open proposal", "nodes.validators.commands:approve"),
        Entry("validators withdraw", "Withdraw your approval of a proposal", "nodes.validators.commands:withdraw"),
        Entry(
            "validators reset",
            "Impose validators after a quorum is permanently lost",
            "nodes.validators.commands:reset",
        ),
        Entry("new", "Create a network, a protocol or a ledger"),
        Entry("new network", "Write a genesis file and a folder for each machine", "nodes.new:network"),
        Entry("new protocol", "Write a working protocol to edit, and its test", "laboratory.new_module:protocol"),
        Entry("new ledger", "Write a working ledger to edit, and its test", "laboratory.new_module:ledger"),
        Entry("permissions", "List and change who may connect, send and deploy", "nodes.permissions:permissions"),
        Entry("permissions grant", "Grant permissions to accounts or nodes", "nodes.permissions:grant"),
        Entry("permissions revoke", "Revoke permissions of accounts or nodes", "nodes.permissions:revoke"),
        Entry("db", "Inspect, verify, back up and restore a node's database"),
        Entry("db stats", "Show the size, reads and writes of each table", "nodes.db:stats"),
        Entry("db check", "Verify every record and the chain", "nodes.db:check"),
        Entry("db backup", "Write the chain into one file, beside a running node", "nodes.backup:backup"),
        Entry("db restore", "Create a database from a backup, and verify it", "nodes.backup:restore"),
        Entry("db sign-again", "Let a node vote without its lost voting record", "nodes.voting_record:sign_again"),
        Entry("db mark-lost", "Keep a copied or rolled-back node from voting", "nodes.voting_record:mark_lost"),
        Entry("db snapshot", "Write the latest state with its proof, for `join`", "nodes.backup:snapshot"),
        Entry("db index", "Complete the index of transactions by account", "nodes.db:index"),
        Entry("db alloc", "Export balances and names for a new network", "nodes.alloc:alloc"),
    ),
    "Simulation": (
        Entry("sim", "Simulate a network or a scenario, reproducibly", "laboratory.sim:sim"),
        Entry("scenarios", "List, show and check scenario files"),
        Entry("scenarios list", "List the built-in scenarios", "laboratory.scenarios:list_"),
        Entry("scenarios show", "Print a scenario file", "laboratory.scenarios:show"),
        Entry("scenarios check", "Validate a scenario without running it", "laboratory.scenarios:check"),
        Entry("sweep", "Simulate a scenario over ranges of values", "laboratory.sweep:sweep"),
        Entry("protocols", "List the consensus protocols and their parameters", "laboratory.registry:protocols"),
        Entry("lab", "Reproduce papers, compare protocols, benchmark, model-check"),
        Entry("lab list", "List the experiments that reproduce papers", "laboratory.lab:list_"),
        Entry("lab run", "Run one experiment", "laboratory.lab:run"),
        Entry("lab all", "Run every experiment", "laboratory.lab:all_"),
        Entry("lab attack", "Find the best attack on a mining rule", "laboratory.attack:attack"),
        Entry("lab compare", "Compare protocols on one workload and network", "laboratory.compare:compare"),
        Entry("lab progress", "Measure finality with slow links and offline nodes", "laboratory.progress:progress"),
        Entry("lab audit", "Simulate double spending and audit every balance", "laboratory.audit:audit"),
        Entry("lab testbed", "Run a scenario on real processes", "laboratory.testbed:run_testbed"),
        Entry("lab load", "Measure a network of real processes under load", "laboratory.load_command:load"),
        Entry("lab explore", "Check every schedule of a small network", "laboratory.exploration:explore"),
        Entry("lab mutants", "Plant known bugs and check that hunts find them", "laboratory.hunt:mutants"),
        Entry("lab bench", "Measure this machine against stated references"),
        Entry("lab bench all", "Run all benchmarks", "benchmarks.all:everything"),
        Entry("lab bench verify", "Signature checks per second", "benchmarks.commands:verify"),
        Entry("lab bench trie", "Trie updates per second", "benchmarks.commands:trie"),
        Entry("lab bench mine", "Proof-of-work hashes per second", "benchmarks.commands:mine"),
        Entry("lab bench sim", "Simulator events per second", "benchmarks.commands:sim"),
        Entry("lab bench votes", "Simulated PBFT votes per second", "benchmarks.votes:votes"),
        Entry("lab bench live", "Transfers per second of a real network", "benchmarks.commands:live"),
        Entry("lab bench pause", "Longest pause after a validator is killed", "benchmarks.pause:pause"),
        Entry("lab bench hostile", "Latency of payments under hostile load", "benchmarks.hostile:hostile"),
        Entry("lab bench evm", "Contract calls per second", "benchmarks.evm:evm"),
        Entry("lab bench rpc", "Requests per second of the development chain", "benchmarks.rpc:rpc"),
        Entry("lab bench suite", "CPU time of a suite of contract tests", "benchmarks.suite:suite"),
        Entry("lab bench join", "Sizes of a long chain, and the time to join it", "benchmarks.joining:join"),
        Entry("lab bench election", "CPU time and sizes of a secret election", "benchmarks.election:election"),
        Entry("lab bench table", "Time to pay a table", "benchmarks.table:table"),
        Entry("lab bench explorer", "CPU time of the explorer's pages", "benchmarks.explorer:explorer"),
    ),
    "Verification": (
        Entry("hunt", "Search random schedules and faults for protocol bugs", "laboratory.hunt:hunt"),
        Entry("exam", "Test a protocol or ledger against the rules of its interface", "laboratory.exam:exam"),
    ),
}
ENTRIES: Mapping[Words, Entry] = {tuple(one.name.split()): one for section in SECTIONS.values() for one in section}
# The tracker's service units and `start` scripts that 0.25 and 0.26 wrote say `raclette tracker`. No help shows it.
_STORED_SPELLINGS: Mapping[Words, Words] = {("tracker",): ("node", "tracker")}
# Groups that run their `list` when typed alone. Other groups without a function show their help.
GROUPS_THAT_LIST = frozenset({("lab",), ("scenarios",)})
# Commands and whole groups that refuse to run on Windows. `cli/app.py` compares the first two words of a path with
# these. A command that lacks only some options on Windows checks those itself.
NOT_ON_WINDOWS = ("node backup", "node publish", "node restore", "db restore", "lab testbed", "lab bench")


def find(words: Sequence[str]) -> tuple[Words, list[str]]:
    """Split `words` into the longest known path and the remaining arguments.

    ["chain", "block", "7"] gives (("chain", "block"), ["7"]). An unknown first word gives the path ().
    """
    path: Words = ()
    for index, word in enumerate(words):
        longer = _STORED_SPELLINGS.get((*path, word), (*path, word))
        if longer not in ENTRIES:
            return path, list(words[index:])
        path = longer
    return path, []


def below(path: Words) -> dict[str, Entry]:
    """Return the commands and groups directly below `path`, by their last word."""
    return {words[-1]: entry for words, entry in ENTRIES.items() if words[:-1] == path}


def examples[F: Callable[..., object]](*lines: str) -> Callable[[F], F]:
    """Return a decorator that gives a command's function the example lines of its help."""

    def decorate(function: F) -> F:
        vars(function)["examples"] = lines  # a function attribute, which `cli/help_text.py` reads
        return function

    return decorate


def takes_numbers[F: Callable[..., object]](function: F) -> F:
    """Make a command treat `-1` as an argument, not an option, so that it can report its own error."""
    vars(function)["takes_numbers"] = True  # `cli/app.py` looks for this attribute
    return function
