"""Tests of the table reader in its five uses: voters, hosts, balances, latencies and topologies."""

import csv
import io
import re
import zipfile
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from cli.shell import Shell
from raclette.deploy.balance_lists import accounts_listed
from raclette.deploy.host_lists import ListedHost, hosts_in
from raclette.lab.scenario import scenario_from
from raclette.lab.scenario.latency_files import latencies_in
from raclette.live.open_database import load_genesis
from raclette.primitives.amounts import format_amount
from raclette.primitives.currency import Currency
from raclette.primitives.errors import ConfigError
from raclette.primitives.keys import checksum_address
from raclette.primitives.tables import Reading
from raclette.primitives.units import ETHER, MILLISECOND
from raclette.sim.topology_files import read_edges
from raclette.store import workbooks
from raclette.store.table_files import read_table
from raclette.wallet.voter_lists import voters_in

A, B, C = (checksum_address(bytes([number] * 20)) for number in (0xA1, 0xB2, 0xC3))
Rows = list[list[Any]]


class Use(NamedTuple):
    read: Callable[[Path], Reading[Any]]
    rows: Rows
    items: list[Any]
    # FILE is the table, SCENARIO a file with `scenario`, and NEW a folder that does not exist.
    command: str
    scenario: str = ""


USES = {
    "voters": Use(
        lambda path: read_table(path, voters_in),
        [["address"], [A], [B], [C]],
        [A, B, C],
        "election open x Which? -c a -c b --voters FILE",
    ),
    "hosts": Use(
        lambda path: read_table(path, hosts_in),
        [["ip", "user", "ssh port"], ["192.0.2.1", "ann", 2222], ["192.0.2.2", "bob", 22]],
        [ListedHost("ann@192.0.2.1", 2222), ListedHost("bob@192.0.2.2", 22)],
        "new network NEW --hosts FILE",
    ),
    "balances": Use(
        lambda path: read_table(path, accounts_listed),
        [["address", "balance (coins)"], [A, 0.1], [B, 7]],
        [(A, {"balance": str(ETHER // 10)}), (B, {"balance": str(7 * ETHER)})],
        "new network NEW --hosts 192.0.2.1 --alloc FILE",
    ),
    "latencies": Use(
        lambda path: read_table(path, latencies_in),
        [["from", "to", "latency_ms"], ["x", "x", 1], ["x", "y", 80], ["y", "x", 90], ["y", "y", 2.5]],
        [("x", "x", 1_000_000), ("x", "y", 80_000_000), ("y", "x", 90_000_000), ("y", "y", 2_500_000)],
        "scenarios check SCENARIO",
        '[network]\nmodel = "regions"\nlatencies = "table"\nupload = ["1Mbit/s", "1Mbit/s"]\n'
        'download = ["1Mbit/s", "1Mbit/s"]',
    ),
    "topologies": Use(
        read_edges,
        [["source", "target"], [0, 1], [1, 2], [2, 3]],
        [(0, 1), (1, 2), (2, 3)],
        "scenarios check SCENARIO",
        'nodes = 4\n[topology]\nkind = "file"\nfile = "table"',
    ),
}
every_use = pytest.mark.parametrize("use", USES.values(), ids=USES)


def saved(folder: Path, rows: Rows, form: str = ",") -> Path:
    """Write the rows with the delimiter `form`, or as a workbook."""
    path = folder / "table"
    if form == "xlsx":
        from openpyxl import Workbook

        book = Workbook()
        for row in rows:
            book.active.append(row)
        book.save(path)
    else:
        text = io.StringIO()
        csv.writer(text, delimiter=form).writerows(rows)
        path.write_text(text.getvalue(), "utf-16" if form == "\t" else "utf-8-sig", newline="")
    return path


def with_remarks(use: Use) -> Rows:
    """Return the rows behind a column whose cells have delimiters and words that headers have."""
    header, *rows = use.rows
    return [["remark", *header], *([f"member, host; Room #{number}", *row] for number, row in enumerate(rows))]


@every_use
@pytest.mark.parametrize("form", [",", ";", "\t", pytest.param("xlsx", marks=pytest.mark.slow)])
def test_table_reader_takes_or_reports_every_row_and_column(use: Use, form: str, tmp_path: Path) -> None:
    header, first, *others = with_remarks(use)
    assert use.read(saved(tmp_path, use.rows, form)).items == use.items
    found = use.read(saved(tmp_path, [["List of May"], [], header, first, ["", ""], *others], form))
    assert found.items == use.items
    assert found.lines[:2] == [4, 6]
    assert found.summary[0].startswith(f"{tmp_path / 'table'}: {len(use.items)} ")
    assert {"  columns not read: 'remark'", "  line 1 is a title: 'List of May'"} <= set(found.summary)

    for wrong in ([*first[:-1], ""], [*first[:-1], "not known"], [*first, "extra"], header):
        for rows, line in (([header, wrong, *others], 2), ([header, *others, wrong], len(others) + 2)):
            if use is not USES["hosts"] or wrong[-1]:  # its last column is optional
                with pytest.raises(ConfigError, match=f"table: line {line}: "):
                    use.read(saved(tmp_path, rows, form))
    with pytest.raises(ConfigError, match=r"line 1: columns .* could each hold"):
        use.read(saved(tmp_path, [[*row, row[0]] for row in use.rows], form))

    twice = saved(tmp_path, [header, first, first, *others], form)
    if use is USES["balances"]:
        with pytest.raises(ConfigError, match=r"line 3: .* of line 2"):
            use.read(twice)
    else:
        assert use.read(twice).summary[-1] == "  repeated, counted once: line 3 (as line 2)"


@pytest.mark.slow
@every_use
def test_commands_print_the_summary_on_standard_error(use: Use, shell: Shell, tmp_path: Path) -> None:
    path = saved(tmp_path, with_remarks(use))
    (tmp_path / "s.toml").write_text(use.scenario)
    places = {"FILE": path, "SCENARIO": tmp_path / "s.toml", "NEW": tmp_path / "new"}
    done = shell(*(str(places.get(word, word)) for word in use.command.split()), "--json")
    assert "\n".join(use.read(path).summary) in done.err
    assert "remark" not in done.out
    if use is USES["hosts"]:
        assert "| ssh -p 2222 ann@192.0.2.1 " in done.json["nodes"][0]["start"]
    if use is USES["balances"]:
        assert int(load_genesis(tmp_path / "new" / "genesis.json").alloc[B]["balance"]) == 7 * ETHER


@pytest.mark.parametrize(
    "text",
    [
        f"address,role\n{A},member\n{B},member",
        f"{A},member\n{B},voter",
        f"Nom;Adresse\na;{A[2:]}\nb;{B.lower()}",
        f"Mitglied;ETH-Adresse\na;{A}\nb;{B}",
        f"Voters\n#,Name,Address,Wallet\n1,Ann,Main Street 1,{A}\n2,Bo,Hill Road 2,{B}",
        f'name,address\n"Ann\nBerg",{A}\nTeam #2,{B} # new',
        f"Our club in May\n{A}\n{B}",
        f"name address\nAnn Berg {A}\nBo {B}",
        f"- Ann <{A}>\n- Bo <{B}>",
        f'["{A}", "{B}"]',
    ],
)
def test_voters_come_from_the_column_of_addresses(text: str) -> None:
    assert voters_in(text).items == [A, B]


def test_voters_by_name_keep_a_name_that_is_also_a_header() -> None:
    assert voters_in("ann\nmember\nbo").items == ["ann", "member", "bo"]
    assert voters_in("name,role\nann,member\nbo,chair").items == ["ann", "bo"]


@pytest.mark.parametrize(
    ("text", "hosts"),
    [
        ("[a]\nv1 ansible_host=192.0.2.1\n[b]\nv1", ["192.0.2.1"]),
        ("[a]\nx\n[b]\ny\n[a:vars]\nansible_user=ann\n[all:vars]\nansible_user='bob'", ["ann@x", "bob@y"]),
        ("[a]\nx\n[z:children]\na\n[a:vars]\nansible_user=ann\n[z:vars]\nansible_user=bob", ["ann@x"]),
        ("[a]\nx ansible_port=2222 note='a b' ; old\ny ansible_ssh_port=23", ["x (SSH port 2222)", "y (SSH port 23)"]),
        ("127.0.0.1 localhost\n127.0.1.1 me\nfe00::0 ip6-localnet\nff02::1 ip6-allnodes\n192.0.2.1 v", ["192.0.2.1"]),
        ("127.0.0.1 a\n127.0.0.2 b", ["127.0.0.1", "127.0.0.2"]),
        ('site,ip\n"Room 1, Bern",192.0.2.1', ["192.0.2.1"]),
        ("host,gateway\nx,192.0.2.254\ny,192.0.2.254", ["x", "y"]),
        ("hostname,ip,peer port\nx,192.0.2.1,7000\ny,fd00::1,7000", ["192.0.2.1:7000", "[fd00::1]:7000"]),
    ],
)
def test_hosts_are_the_listed_machines_with_their_logins(text: str, hosts: list[str]) -> None:
    assert list(map(str, hosts_in(text).items)) == hosts


@pytest.mark.parametrize(
    ("parse", "text", "said"),
    [
        (voters_in, f"name,address\nann,{A}\ncarol,\n", "line 3: column 'address' is empty"),
        (voters_in, f"carol,\nann,{A}\n", "line 1: column 2 is empty"),
        (voters_in, f"carol,,member\nann,{A},chair\n", "line 1: column 2 is empty"),
        (voters_in, f"Nom;Adresse\ncarol;\nann;{A}\n", "line 2: column 'Adresse' is empty"),
        (voters_in, f"carol,n/a\nann,{A}\n", "line 1: 'n/a' is not an address"),
        (voters_in, f"carol,later\nann,{A}\n", "line 1: 'later' is not an address"),
        (voters_in, f"Carol;no wallet\nAnn;{A}\n", "line 1: 'no wallet' is not an address"),
        (voters_in, f"carol,dave\n{A}\n", "line 1: 'carol' is not an address"),
        (hosts_in, "x,ordered\ny,192.0.2.1\n", "line 1: 'ordered' is not an address"),
        (hosts_in, "[a]\n192.0.2.1:7000\n", "line 2: the port of .* is ambiguous"),
        (hosts_in, "[fd00::1]:7000 ansible_user=ann\n", "line 1: the port of .* is ambiguous"),
        (hosts_in, "a.example,Bern\n", "line 1: 2 words"),
        (voters_in, f"ann {A}\ncarol\n", "line 2: 'carol' is not an address"),
        (voters_in, f"name,address\nann,{A}\ncarol,pending\n", "line 3: 'pending' is not an address"),
        (voters_in, f"{A},{B}\n{C},\n", "line 1: columns 1 and 2"),
        (voters_in, f"address\n{A} {B}\n", "line 2: the row has 2 cells"),
        (voters_in, f"{A[:-1]}\n{B}", "line 1: .* 39 digits"),
        (voters_in, f'name,address\n"ann,{A}\nbo,{B}', "line 2: invalid CSV"),
        (voters_in, "ann,ann@example.org,Ann\nbo,bo@example.org,Bo", "line 1: 3 words"),
        (hosts_in, "name,ip\nx,192.0.2.1\ny,\n", "line 3: column 'ip' is empty"),
        (hosts_in, "name,ip\nx,192.0.2.1\ny,tbd\n", "line 3: 'tbd' is not an address"),
        (hosts_in, "ip,port\n192.0.2.1,22\n", "line 1: column 'port' is ambiguous"),
        (hosts_in, "ann@x\nbob@x\n", "line 2: bob@x conflicts with ann@x of line 1"),
        (hosts_in, "192.0.2.1 x\nfd00::1 x\n", "line 2: 'x' has an address in line 1"),
        (hosts_in, "all:\n  hosts:\n    x:\n", "line 2: this is YAML"),
        (hosts_in, "Host x\n  HostName 192.0.2.1\n", "line 1: this is an SSH configuration"),
        (hosts_in, "[a]\nx ansible_user='{{ me }}'\n", "line 2: .* is not one host"),
        (hosts_in, "[a]\nx\n[a:children]\na", "line 2: the group 'a' contains itself"),
        (accounts_listed, "\n", "is empty; accepted: JSON, or a table"),
        (accounts_listed, f"address,balance\n{A},5\n", "line 2: '5' in column 'balance' has no unit"),
        (accounts_listed, f"address;coins\n{A};1.500\n", "line 2: '1.500' is ambiguous: .* decimals or thousands"),
        (accounts_listed, f'{{"{A}": {{}}, "{A}": {{}}}}', "is repeated"),
        (accounts_listed, f'{{"{A}": {{}}, "{A.lower()}": {{}}}}', "conflicts with"),
        (latencies_in, "from,to,latency\nx,x,1ms\nx,y,2ms\n", "no latency from 'y' to 'x'"),
        (latencies_in, "from,to,rtt\nx,x,1ms\n", "line 1: no column of one-way latencies"),
        (latencies_in, "ms,x,y\nx,1,2\ny,3\n", "line 3: column 'y' is empty"),
    ],
)
def test_unclear_table_is_refused_with_the_cause(parse: Callable[[str], object], text: str, said: str) -> None:
    with pytest.raises(ConfigError, match=said):
        parse(text)


def balances(delimiter: str, *cells: str, header: str = "balance (coins)", decimals: int | None = None) -> list[str]:
    rows = [("address", header), *zip((A, B, C), cells, strict=False)]
    text = "".join(f'{owner}{delimiter}"{cell}"\n' for owner, cell in rows)
    found = accounts_listed(text, currency=None if decimals is None else Currency("Taler", "T", decimals))
    return [format_amount(int(entry["balance"])) for _, entry in found.items] + found.summary[-1:]


@pytest.mark.parametrize("delimiter", ",;\t")
def test_amount_with_two_readings_is_refused_unless_its_column_or_currency_has_one(delimiter: str) -> None:
    for cell, both in (("12.500", "12.5 or 12500"), ("1,125 coins", "1.1250 or 1125"), ("12.000", "12 or 12000")):
        for decimals in (None, 2, 3):
            with pytest.raises(ConfigError, match=f"line 3: .*; write {both},"):
                balances(delimiter, "150", cell, decimals=decimals)
    with pytest.raises(ConfigError, match=r"12\.5 or 12500"):
        balances(delimiter, "12.500", "1,25")
    assert balances(delimiter, "12.500", "2.5") == ["12.5", "2.5", "total of 2 rows: 15 coins"]
    assert balances(delimiter, "0.500", "1234.500")[:2] == ["0.5", "1234.5"]
    assert balances(delimiter, "12.500", "1.000", decimals=3) == ["12.5", "1", "total of 2 rows: 13.500 T"]


@pytest.mark.parametrize("header", ["balance (Taler)", "balance (T)", "balance", "balance (coins)"])
def test_table_of_a_currency_names_it_or_no_unit(header: str) -> None:
    assert balances(",", "2.50", "1 T", "3 Taler", header=header, decimals=2)[:3] == ["2.5", "1", "3"]


def test_three_decimals_stay_accepted_in_number_cells_and_latencies(tmp_path: Path) -> None:
    ((_, entry),) = read_table(saved(tmp_path, [["address", "coins"], [A, 1.125]], "xlsx"), accounts_listed).items
    assert format_amount(int(entry["balance"])) == "1.125"
    assert latencies_in("from,to,latency (ms)\nx,x,12.500\n").items == [("x", "x", 12_500_000)]


@pytest.mark.parametrize(
    "text", ["ms,y,x\nx,80,1\ny,2,90\n", "ms;x;y\nx;1,0;80\ny;90;2\n", ",x,y\ny,90ms,2ms\nx,1ms,0.08s\n"]
)
def test_latency_matrix_is_read_by_the_names_of_its_regions(text: str, tmp_path: Path) -> None:
    (tmp_path / "m.csv").write_text(text)
    rates = {"upload": ["1Mbit/s"] * 2, "download": ["1Mbit/s"] * 2}
    raw = {"network": {"model": "regions", "regions": ["x", "y"], "latencies": "m.csv", **rates}}
    found = scenario_from(raw, tmp_path).network.latencies
    assert found == ((MILLISECOND, 80 * MILLISECOND), (90 * MILLISECOND, 2 * MILLISECOND))


@pytest.mark.parametrize(
    "text",
    [
        "source,target,delay\n0,1,5ms",
        "0 1 {'delay': 5}",
        '{"nodes": [{"id": 0}, {"id": 1}], "links": [{"source": 0, "target": 1, "delay": 5}]}',
        'graph [ node [ id 0 ] node [ id 1 ] edge [ source 0 target 1 delay "5 ms" ] ]',
        '<graphml><key id="d" attr.name="delay"/><node id="0"/><node id="1"/>'
        '<edge source="0" target="1"><data key="d">5</data></edge></graphml>',
    ],
)
def test_topology_summary_names_the_attributes_of_links(text: str, tmp_path: Path) -> None:
    (tmp_path / "links").write_text(text)
    assert re.search(r"not read: 'delay'\n.*\[network\]", "\n".join(read_edges(tmp_path / "links").summary))


@pytest.mark.slow
def test_workbook_that_is_unclear_huge_or_malformed_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    from openpyxl import load_workbook

    def refused(path: Path, said: str) -> None:
        with pytest.raises(ConfigError, match=said):
            read_table(path, accounts_listed)

    refused(saved(tmp_path, [["address", "wei"], [A, 1234567890123456789]], "xlsx"), "line 2: .* exponent")
    refused(saved(tmp_path, [["address", "wei"], [A, 1], ["=A2", "=B2"]], "xlsx"), "line 3: a formula")
    path = saved(tmp_path, USES["balances"].rows, "xlsx")
    for limit, said in (("CELLS_MAX", "more than 5 cells"), ("UNPACKED_BYTES_MAX", "more than 5 bytes")):
        with monkeypatch.context() as patch:
            patch.setattr(workbooks, limit, 5)
            refused(path, said)
    book = load_workbook(io.BytesIO(path.read_bytes()))
    book.create_sheet("More").append([C, 1])
    book.save(path)
    refused(path, "has the sheets 'Sheet', 'More'")
    path.write_bytes(path.read_bytes()[:300])
    refused(path, "not a readable .xlsx workbook")
    with zipfile.ZipFile(path, "w") as archive:
        archive.writestr("content.xml", "<a/>")
    refused(path, "not a readable .xlsx workbook")


@pytest.mark.parametrize("delimiter", ",;\t")
@pytest.mark.parametrize("mark", "'’ \u00a0\u202f")
def test_balance_may_have_thousands_marks_that_cannot_be_decimal(delimiter: str, mark: str) -> None:
    cells = (f"1{mark}250.500", f"1{mark}250{mark}000", f"1{mark}250,50 coins")
    assert balances(delimiter, *cells)[:3] == ["1250.5", "1250000", "1250.5"]
    assert balances(delimiter, f"1{mark}250.50", "12.500")[:2] == ["1250.5", "12.5"]
    for wrong in (f"12{mark}50", f"1{mark}2500", f"0{mark}250", f"1{mark}250.000,5"):
        with pytest.raises(ConfigError, match="is not an amount"):
            balances(delimiter, wrong)


@pytest.mark.parametrize("cell", ["2.5E+00", "1,23E+15", "1e3"])
def test_balance_with_an_exponent_is_refused_as_rounded(cell: str) -> None:
    with pytest.raises(ConfigError, match=r"line 2: .* may have rounded"):
        balances(";", cell)
