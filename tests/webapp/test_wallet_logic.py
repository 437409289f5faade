"""The wallet page's modules that need no document, run by Node.js."""

import csv
import io
import json
import random
import shutil
import subprocess
from decimal import Decimal
from pathlib import Path
from urllib.parse import quote

import pytest
from ledgers.sample_actions import ANN, BO, sample_actions
from required_programs import report_missing

from raclette.ledgers import traits_of
from raclette.ledgers.poll import POLL_ADDRESS
from raclette.primitives.keys import CURVE_ORDER, checksum_address
from raclette.store.spreadsheets import as_text
from raclette.wallet.payment_ids import Rounds
from raclette.wallet.secret_elections.exposure import exposure_of
from raclette.webapp.imports import PACKAGES
from raclette.webapp.site import STATIC

pytestmark = pytest.mark.slow
MODULES = "lib/amounts lib/local-amounts lib/consent lib/csv lib/bytes lib/transactions wallet/links"
MODULES += " wallet/similarity wallet/requests wallet/statement wallet/backup-words booth/exposure"
LOCALES = ["en-US", "de-DE", "de-CH", "fr-FR", "en-IN", "es-ES", "ar-EG", "fa-IR"]


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    """A function that calls a JavaScript function of (all exports, *case) for each case. Errors give their message."""
    if not shutil.which("node"):
        report_missing("Node.js")
    folder = tmp_path_factory.mktemp("page") / "static"
    packages = {folder / "node_modules" / name: STATIC / "vendor" / source for name, source in PACKAGES.items()}
    for target, source in {folder: STATIC, **packages}.items():
        shutil.copytree(source, target)
        (target / "package.json").write_text('{"type": "module", "main": "index.js"}')
    # `booth/exposure.js` and `wallet/history.js` import these, which need a document.
    for name, export in (("lib/rpc.js", "call"), ("booth/polling.js", "rereader"), ("lib/outbox.js", "depthOf")):
        (folder / name).write_text(f"export const {export} = () => {{}};")
    (folder / "lib/server.js").write_text("export const post = body => globalThis.post(body);")

    def call(function, *cases):
        script = f"""
            const m = Object.assign({{}}, ...await Promise.all({MODULES.split()}.map(one => import(`./${{one}}.js`))));
            const results = {json.dumps(cases)}.map(async given => ({function})(m, ...given));
            console.log(JSON.stringify(await Promise.all(results.map(one => one.catch(error => error.message)))));"""
        return json.loads(subprocess.check_output(["node", "--input-type=module"], input=script.encode(), cwd=folder))

    return call


def test_reads_keep_their_order_across_requests(run):
    script = """async () => {
        const { read } = await import("./lib/batches.js");
        let answered = 0;
        globalThis.post = async body => {
            const answers = [];
            for (const { id } of JSON.parse(body)) {
                await new Promise(setImmediate); // a node lets other requests run between a batch's calls
                answers.push({ id, result: answered++ });
            }
            return Response.json(answers);
        };
        return Promise.all(Array.from({ length: 20 }, async () => (await read({ method: "m", params: [] })).result));
    }"""
    assert run(script, ()) == [list(range(20))]


def test_amount_has_every_reading_and_no_other(run):
    refusal = "Enter an amount in digits, such as 2,50."
    expected = {
        **{text: ["2.5"] for text in ("2,50", "2.5", " +2,5 ", "02,500")},
        **{text: ["1234.5"] for text in ("1.234,5", "1,234.50", "1 234,5", "1\u202f234,5", "1\u2019234.5", "1234,500")},
        "1.000": ["1", "1000"],
        "12,345": ["12.345", "12345"],
        "0,125": ["0.125"],
        "1.000.000": ["1000000"],
        "1,00,000": ["100000"],
        ",5": ["0.5"],
        **dict.fromkeys(("", ",", "1.2.3", "1,2.5", "1 5", "1.000 000", "-1", "1e3", "2²", "5 €", "9" * 999), refusal),
    }
    found = run("(m, text) => m.readAmounts(text, 'de-DE').map(m.formatAmount)", *([text] for text in expected))
    assert dict(zip(expected, found, strict=True)) == expected


def test_amount_of_each_locale_reads_back(run):
    script = """(m, locale, text) => {
        const wei = m.parseAmount(text), read = typed => m.readAmounts(typed, locale);
        return read(m.showAmount(wei, locale)).includes(wei) && read(Number(text).toLocaleString(locale)).includes(wei)
            && String(read(m.editableAmount(wei, locale))) === String(wei);
    }"""
    cases = [(locale, text) for locale in LOCALES for text in ("0.5", "1.125", "1000", "25000", "12345678.25")]
    assert [case for case, holds in zip(cases, run(script, *cases), strict=True) if holds is not True] == []
    assert run("m => m.showAmount(m.parseAmount('12345.000000000000000001'), 'de')", ()) == [
        "12.345,000000000000000001"
    ]


def test_similar_names_are_few_edits_apart(run):
    similar = [("cheese-shop-bern", name) for name in ("cheese-shop-berne", "chese-shop-bren", "cheeseshopbern")]
    similar += [("maria", name) for name in ("rnar1a", "maira", "mario", "maria-new", "the-maria")]
    different = [("maria", "jonas"), ("maria", "marianne"), ("cheese-shop-bern", "cheese-shop-zurich")]
    found = run("(m, a, b) => [m.isSimilar(a, b), m.isSimilar(b, a)]", *similar, *different)
    assert found == [[True, True]] * len(similar) + [[False, False]] * len(different)
    paid, twin = ({"name": None, "address": f"0xabcd{digit * 32}1234"} for digit in "01")
    assert run("(m, one, known) => m.findLookalike(one, known)", (twin, [paid]), (paid, [paid])) == [paid, None]


def test_consent_ends_by_either_clock_in_either_direction(run):
    script = "(m, device, node) => m.isCurrent({ device: Date.now() / 1000 - device, node: 1000 }, 1000 + node)"
    assert run(script, (0, 300), (0, 301), (0, -301), (900, 0), (-900, 0)) == [True, False, False, False, False]


def test_request_link_carries_amount_and_any_message(run):
    script = """(m, message) => {
        const link = new URL(m.requestLink("https://club.example", { to: "maria", value: m.COIN * 9n / 8n, message }));
        const found = m.readRequest(link.hash.slice("#/pay/".length));
        return [found.to, m.formatAmount(found.value), found.message];
    }"""
    message = "50 % / a+b?&amount=9#🧀"
    assert run(script, [message], ["ä" * 71]) == [
        ["maria", "1.125", message],
        "The message has 142 bytes; shorten it to 140.",
    ]
    broken = (["a?amount=1,000"], ["a?amount=-1"], ["a?amount=1&amount=9"], ["a?amount=%"])
    assert all("value" not in found and found["problem"] for found in run("(m, text) => m.readRequest(text)", *broken))


def test_link_is_read_in_each_encoding_and_only_for_its_site(run):
    site, route = "https://club.example", "#/pay/maria?amount=2&message=a%26b+%23%2F%C3%A4."
    tails = (route, route.replace("#", "%23"), quote(route, safe=""), f"?utm_source=mail{route}")
    expected = {f"Please pay <{site}/{tail}>": route for tail in tails} | {
        f"({site}/#/pay/maria).": "#/pay/maria",
        f"{site}.org/{route}": f"This link belongs to another page, {site}.org. Open it there.",
        "maria": None,
    }
    assert run("(m, ...given) => m.readLink(...given)?.hash", *((text, site) for text in expected)) == [
        *expected.values()
    ]


@pytest.mark.parametrize(("locale", "separator"), [("en-US", ","), ("de-DE", ";")])
def test_statement_adds_up_and_keeps_text(run, locale, separator):
    script = """(m, locale, texts) => m.statementOf({ balance: 7n * m.COIN, items: texts.map(text => (
        { text, kind: "message", peer: "0x1", amount: -m.COIN / 4n, fee: 1n, time: 0, state: "final", hash: "0x2" }
    )) }, () => "007", locale)"""
    (text,) = run(script, (locale, ["=1+1", 'a";=2,@3\n-4']))
    opening, *rows = csv.DictReader(io.StringIO(text.removeprefix("\ufeff")), delimiter=separator)
    amounts, fees, balances = (
        [Decimal(row[name].replace(",", ".")) for row in (opening, *rows)] for name in ("amount", "fee", "balance")
    )
    assert sum(amounts) - sum(fees) == balances[-1] == 7
    assert amounts[1:] == [Decimal("-0.25")] * 2
    guarded = "a\";'=2,@3 -4" if separator == "," else "a\";=2,'@3 -4"
    assert [(row["name"], row["message"]) for row in rows] == [("'007", guarded), ("'007", "'=1+1")]


def test_page_and_commands_mark_the_same_texts(run):
    values = ["007", "3-4", "1e5", "jan-2", "März 2026", "5pm", "5 €", "(5)", ".5", "true", "wahr"]
    values += ["May 3, 2027 10:00 AM", "2027-05-03T10:00:00", "£5"]
    words = ["T1", "jan", "maria-2", "room 12", "0x12", "Rent May 2026", "...", "", None]
    expected = [f"'{text}" for text in values] + words
    assert [*map(as_text, values + words)] == expected
    assert run("(m, texts) => texts.map(m.asText)", [values + words]) == [expected]


def test_statement_of_a_period_says_that_its_history_is_pruned(run):
    period = {"first": "2026-01-01", "last": "2026-12-31", "zone": "UTC", "start": 1, "end": 2}
    script = "(m, note, period) => m.statementOf({ balance: m.COIN, items: [], note }, () => null, 'en', { period })"
    pruned, whole = run(script, ("It begins with block 7.", period), ("", period))
    assert 'time zone UTC. It begins with block 7."' in pruned
    assert 'time zone UTC"' in whole


def test_backup_words_of_format_1_open_their_key(run):
    vectors = json.loads((Path(__file__).parents[1] / "primitives/backup_words.json").read_text())
    script = """async (m, secret, words) => m.wordsOf(m.accountKey(m.fromHex(secret))).join(" ") === words
        && m.toHex((await m.otherReading(words.slice(7))).secret) === `0x${secret}` && !await m.otherReading(words)"""
    assert run(script, *vectors["words"].items()) == [True] * 3
    expected = {words: f"0x{secret}" for secret, words in vectors["words"].items()}
    expected |= dict.fromkeys(vectors["spellings"]["texts"], "0x" + vectors["spellings"]["key"])
    expected |= dict.fromkeys(vectors["refused"])
    script = "(m, text) => m.keyFromWords(text).then(key => m.toHex(key.secret), () => null)"
    assert run(script, *([text] for text in expected)) == [*expected.values()]


def test_page_and_commands_warn_of_the_same_weights(run):
    draw = random.Random(1)
    cases = [[draw.randint(1, most) for _ in range(size)] for most in (1, 3, 200, 10**7) for size in (1, 2, 5, 9, 60)]
    found = run("(m, ...all) => m.exposureOf(all.map(weight => ({ weight })), all[0])", *cases)
    assert found == [exposure_of(weights, weights[0]) for weights in cases]


def titles_of(run, actions, *, ledger="community", reader=ANN, **fields):
    """Return the title of each of Ann's actions in the reader's activity. Without a `block`, they are pending."""
    script = """async (m, row, address, capabilities) => {
        const { Item } = await import("./wallet/history.js");
        const { directionOf, headingOf } = await import("./wallet/item-titles.js");
        m.useCurrency(capabilities.includes("treasury") ? { symbol: "T", decimals: 2 } : null);
        const item = new Item(row, { address }, 1, capabilities);
        if (row.block) item.executed(row, {});
        return headingOf(item)?.title ?? directionOf(item);
    }"""
    capabilities = traits_of(ledger, {"treasury": True} if ledger == "community" else {}).capabilities
    common = {"from": checksum_address(ANN), "value": "0", "amount": "0", "fee": "0", "block": 1, "succeeded": True}
    # The rows that browsers have stored hold the first 65 bytes of the data.
    rows = [common | {"to": checksum_address(to), "input": data[:65].hex()} | fields for to, data in actions.values()]
    titles = run(script, *((row, checksum_address(reader), capabilities) for row in rows))
    return dict(zip(actions, titles, strict=True))


TITLES = {
    "open": "Election opened",
    "open timed": "Election opened",
    "enrol": "Voters added",
    "vote": "Vote cast",
    "commit": "Sealed vote cast",
    "reveal": "Vote revealed",
    "announce": "Election opened",
    "invite voters": "Voters added",
    "replace": "Links replaced",
    "restart": "Ceremony restarted",
    "close": "Voting closed",
    "contribute": "Ceremony step done",
    "cast": "Secret ballot cast",
    "decrypt": "Decryption sent",
    "publish": "Result published",
    "remove": "Voters removed",
    "extend": "Voting extended",
    "cancel election": "Election cancelled",
    "issue": "Money issued",
    "invite": "Invitations changed",
    "join": "Joined the community",
    "recover": "Recovery proposed",
    "refuse": "Recovery refused",
    "cancel": "Recovery cancelled",
    "claim": "Account recovered",
    "grant": "Permission granted",
    "revoke": "Permission revoked",
    "withdraw": "Money withdrawn",
    "register": "Name registered",
    "stamp": "File stamped",
    "write": "Entry recorded",
    "enter registry": "Other transaction",
    "leave registry": "Other transaction",
}


def test_activity_gives_each_action_its_own_title_or_a_neutral_one(run):
    actions = sample_actions() | {"unknown": (POLL_ADDRESS, b"\xc5\x07\x83fee")}
    assert titles_of(run, actions) == TITLES | {"unknown": "Other transaction"}
    of_voter = titles_of(run, actions, reader=BO)
    assert of_voter["open"] == of_voter["enrol"] == "Invited to vote"


@pytest.mark.parametrize("outcome", [{"succeeded": False}, {"block": None}])
def test_activity_claims_no_effect_of_a_failed_or_pending_action(run, outcome):
    titles = titles_of(run, sample_actions() | {"pay": (BO, b"")}, **outcome)
    assert set(titles.values()) & set(TITLES.values()) == {"Other transaction"}
    assert (titles["vote"], titles["pay"]) == ("Your vote", "Payment")
    assert titles_of(run, sample_actions(), reader=BO, **outcome)["open"] == "The opening of “fee”"


@pytest.mark.parametrize("ledger", ["bank", "evm"])
def test_activity_names_no_action_that_the_ledger_lacks(run, ledger):
    titles = titles_of(run, sample_actions() | {"pay": (POLL_ADDRESS, b"")}, ledger=ledger)
    named = {label: title for label, title in titles.items() if title != "Other transaction"}
    assert named == {"register": "Name registered", "withdraw": "Sent", "pay": "Sent"}


def test_activity_does_not_call_a_delegation_a_cancellation(run):
    assert titles_of(run, {"empty": (ANN, b"")}) == {"empty": "Transaction cancelled"}
    assert titles_of(run, {"empty": (ANN, b"")}, delegates=True) == {"empty": "Other transaction"}


def test_activity_does_not_call_a_delegation_a_payment(run):
    assert titles_of(run, {"empty": (BO, b"")}, delegates=True) == {"empty": "Other transaction"}


def test_curve_gives_the_bytes_of_the_librarys_own_module(run):
    script = """async (m, ...inputs) => {
        const [secret, other, digest] = inputs.map(m.fromHex);
        const modules = await Promise.all([import("./lib/secp256k1.js"), import("@noble/curves/secp256k1.js")]);
        return modules.map(({ secp256k1: curve }) => [
            curve.getPublicKey(secret, false),
            curve.getSharedSecret(secret, curve.getPublicKey(other, true), true),
            curve.sign(digest, secret, { prehash: false, format: "recovered" }),
            curve.sign(digest, secret, { prehash: false, format: "recovered", extraEntropy: other }),
        ].map(m.toHex));
    }"""
    draw = random.Random(1)
    secrets = [1, 2, CURVE_ORDER // 2, CURVE_ORDER - 1, *(draw.randrange(1, CURVE_ORDER) for _ in range(20))]
    digests = [0, CURVE_ORDER, 2**256 - 1, *(draw.getrandbits(256) for _ in secrets[3:])]
    cases = zip(secrets, reversed(secrets), digests, strict=True)
    results = run(script, *([f"0x{number:064x}" for number in case] for case in cases))
    assert [ours for ours, _ in results] == [librarys for _, librarys in results]


def test_page_decides_the_commands_cases_of_reconciliation_alike(run):
    cases = json.loads((Path(__file__).parents[1] / "wallet" / "reconciliation_cases.json").read_text())
    script = """async (_, given) => {
        const { reconcile } = await import("./wallet/table/reconcile.js");
        const cells = lines => lines.map(line => line.split(" "));
        const rows = cells(given.rows).map(([payee, value, id]) => ({ payee, value: BigInt(value), id }));
        const payments = cells(given.payments).map(([payee, value, ids, origin, table, tie]) =>
            ({ payee, value: BigInt(value), ids: ids === "-" ? [] : ids.split(","), origin, table, tie }));
        return reconcile(rows, payments, given.ids, given.begunAt).map(({ state, payment, suspects = [] }) =>
            [state, ...new Set([payment ?? [], suspects].flat().map(one => payments.indexOf(one)))].join(" "));
    }"""
    assert run(script, *([case] for case in cases)) == [case["verdicts"] for case in cases]


def test_page_names_the_rounds_of_a_table_as_the_command_does(run):
    rows = [(ANN, 9, "Zoë's \U0001faea"), (BO, 10, ""), (BO, 9, 'a\u200d"b\\')]
    script = """async (_, rows) => {
        const { Rounds } = await import("./wallet/table/ids.js");
        const rounds = new Rounds(rows.map(([address, wei, message]) => ({ address, value: BigInt(wei), message })));
        return [rounds.name(2), rounds.oldName(2)];
    }"""
    all_rows, known_characters = run(
        script, *([[(checksum_address(to), *rest) for to, *rest in part]] for part in (rows, rows[1:]))
    )
    assert (all_rows[0], known_characters[1]) == (Rounds(rows).name(2), Rounds(rows[1:]).old_name(2))
