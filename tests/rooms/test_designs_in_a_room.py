"""The commands of classroom.md, on a server and three laptops that all have firewalls."""

import re
from pathlib import Path

import pytest
from room import soon

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

DOCS = Path(__file__).parents[2] / "docs"
PAGE = (DOCS / "project" / "five-designs.md").read_text("utf-8")
CLASSROOM = (DOCS / "study" / "classroom.md").read_text("utf-8")
# Design -> the commands for the server, and those for each laptop.
ROWS = {
    design: [re.findall("`([^`]+)`", cell) for cell in cells]
    for design, *cells in re.findall(r"^\| ([A-E]) \| (.*) \| (.*) \|$", CLASSROOM.partition("## Get money")[0], re.M)
}
# The designs and the console's line of each step of a lesson.
LESSON = re.findall(r"^\| ([AB, ]+) \| `([^`]+)`", CLASSROOM.partition("## Hold the lesson")[2], re.M)


@pytest.fixture
def hosts(room):
    server, *laptops = room.add("server"), room.add("ann"), room.add("ben"), room.add_behind_nat("cem")
    for laptop in laptops:
        laptop.drop_incoming()
    return server, *laptops


def typed(line, host, other=""):
    return line.replace("SERVER", "server").replace("NAME", host.name).replace("OTHER", other)


def coins(host):
    (wei,) = host.ask("raclette balance").values()
    return int(wei) / 10**18


@pytest.mark.parametrize("design", [*"ADE", "nakamoto"])
def test_newcomers_join_get_money_and_pay_by_the_lines_that_up_prints(hosts, design):
    server, *laptops = hosts
    (up,), on_page = ROWS.get(design) or ([ROWS["A"][0][0].replace("ballot", design)], ROWS["A"][1])
    banner = server.start(up).shows("their keys are public").shows("After a kill").text
    join, register, send = re.findall(r"^  (raclette .*)", banner.partition("On each laptop")[2], re.M)
    assert [join.replace(server.address, "SERVER")] == on_page
    assert all(f"`{line}`" in CLASSROOM for line in (register, send))
    opened = {one for one in server.listeners() if not one.startswith("127.0.0.1:")}
    assert opened == {f"0.0.0.0:{port}" for port in range(7044, 7049)}

    for laptop in laptops:
        laptop.start(typed(join, laptop)).shows("JSON-RPC").shows("Linked with node-")
        laptop.run(typed(register, laptop))
    ann, _, cem = laptops
    sent = ann.ask(typed(send, ann, "cem"))
    assert sent["succeeded"]
    soon(lambda: coins(cem) > 11 and "error" not in cem.ask(f"raclette chain tx {sent['hash']}"), "the payment at cem")


def test_ten_laptops_of_design_d_that_ask_at_once_all_get_money(room):
    server, laptops = room.add("server"), [room.add(f"user{number}") for number in range(10)]
    (up,), (join,) = ROWS["D"]
    server.start(f"{up} --nodes 1").shows("After a kill")
    for laptop in laptops:
        laptop.start(typed(join, laptop)).shows("JSON-RPC").shows("Linked with node-")
    asking = [laptop.start(typed("raclette register NAME --from NAME --fund 10", laptop)) for laptop in laptops]
    for terminal in asking:
        terminal.shows(": in block")
    balances = laptops[0].ask(f"raclette balance {' '.join(laptop.name for laptop in laptops)}")
    assert [round(int(wei) / 10**18) for wei in balances.values()] == [10] * 10


def test_design_b_pays_a_peer_by_name_with_a_message(hosts):
    server, ann, _, cem = hosts
    (create, tracker, own), (join,) = ROWS["B"]
    server.run(typed(create, server) + " --set initial_difficulty=100000")
    server.start(tracker).shows("listening")
    server.start(typed(own, server)).shows("JSON-RPC")
    for laptop in hosts[1:]:
        laptop.start(typed(join, laptop)).shows("JSON-RPC").shows("Linked with teacher")
    for line in ("chain mine", "send cem 1 --message 'for the cheese'", "chain mine"):
        ann.run(f"raclette {line}")
    soon(lambda: "for the cheese" in cem.run("raclette inbox"), "the message")


def test_lesson_of_design_b_follows_that_of_design_a(room):
    server, ann, ben = room.add("server"), room.add("ann"), room.add("ben")

    def hold_lesson(design, get_money):
        nodes = [host.start(typed(ROWS[design][1][0], host)).shows("Linked with") for host in (ann, ben)]
        for host in (ben, ann):
            host.run(typed(get_money, host))
        lines = [line for designs, line in LESSON if design in designs]
        console = "".join(f"{typed(line, ann, 'ben')}\n" for line in lines)
        assert "error" not in ann.run(f"sh -c 'echo \"{console}\" | raclette console 2>&1'")
        soon(lambda: "hello" in ben.run("raclette inbox"), "the message")
        for node in nodes:
            node.interrupt()

    up = server.start(f"{ROWS['A'][0][0]} --nodes 1").shows("After a kill")
    hold_lesson("A", "raclette register NAME --from NAME --fund 10")
    up.interrupt()
    create, tracker, own = ROWS["B"][0]
    server.run(typed(create, server) + " --set initial_difficulty=100000")
    server.start(tracker).shows("listening")
    server.start(own).shows("JSON-RPC")
    hold_lesson("B", "raclette chain mine")


def test_design_b_reaches_the_teacher_behind_forwarded_ports(room):
    server, ann = room.add_behind_nat("server", "7044-7048"), room.add_behind_nat("ann")
    create, tracker, own, join = (line.replace("SERVER", "10.77.0.1") for cell in ROWS["B"] for line in cell)
    server.run(create)
    server.start(tracker).shows("listening")
    server.start(own).shows("JSON-RPC")
    ann.start(typed(join, ann)).shows("Linked with teacher at 10.77.0.1:7045")


def test_design_c_holds_one_election(hosts):
    server, *laptops = hosts
    (tracker, own), (vote,) = ROWS["C"]
    for host in hosts:
        host.run("sh -c 'raclette docs voting.py > voting.py'")
    server.start(typed(tracker, server)).shows("listens")
    server.start(typed(own, server)).shows("Enter option")
    first, *others = [laptop.start(typed(vote, laptop)).shows("Enter option") for laptop in laptops]
    first.enter("a", "7", "brie").shows("Vote of 7 added")
    for prompt in others:
        soon(lambda prompt=prompt: "brie: 1" in prompt.enter("d").text, "the vote")
        prompt.enter("a", "7", "tomme").shows("duplicate")


def test_design_c_runs_its_tracker_and_peers_as_whole_programs(room):
    server, ann, ben = room.add("server"), room.add("ann"), room.add("ben")
    tracker, peer = (re.search(rf"`({name}\([^`]*data_crit[^`]*)`", PAGE)[1] for name in ("Tracker", "Peer"))
    head = "from raclette import Peer, Tracker\ndef data_crit(record, past): return not len(past)\n"
    serving = server.start(f"python -c '{head}{tracker}'").shows("port 7044")
    ann.drop_incoming()
    program = f"""{head}
name = input()
peer = {peer.replace("host:port", "server:7044")}
peer.connect()
peer.wait_until(lambda: name == "ann" or peer.get_data(), timeout=100)
input(f"answer {{int(peer.add_data(name))}}")
"""
    ann.start(f"python -c '{program}'").enter("ann").shows("answer 1")
    ben.start(f"python -c '{program}'").enter("ben").shows("answer -1")
    assert serving.interrupt() == 0
