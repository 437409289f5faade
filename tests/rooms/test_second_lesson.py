"""The lines that `raclette up --open` prints, typed again after the server has restarted or moved."""

import re

import pytest

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

SENATE = "--protocol senate --ledger coins --folder class"


def hold_lesson(server, laptop, options, public=""):
    """Start the server, type its `join` and `register` on the laptop, and stop both; return what `register` said."""
    up = server.start(f"raclette up --open --nodes 1 {options}").shows("After a kill")
    lines = up.text.partition("On each laptop")[2].replace("NAME", laptop.name)
    if public:
        up.shows(f"{server.address} is private")
        lines = lines.replace(server.address, public)
    join, register, _ = re.findall(r"^  (raclette .*)", lines, re.M)
    node = laptop.start(join).shows("JSON-RPC").shows("Linked with node-0")
    said = laptop.run(register)
    assert (node.interrupt(), up.interrupt()) == (0, 0)
    return said


def test_laptop_follows_another_protocol_and_then_its_kept_chain_at_another_address(room):
    server, ann = room.add("server"), room.add("ann")
    ann.drop_incoming()
    assert "has paid 10\n" in hold_lesson(server, ann, SENATE)
    assert "has paid 10\n" in hold_lesson(server, ann, "--protocol pbft")
    server.move_to("10.77.0.99")
    assert "has paid 10 before" in hold_lesson(server, ann, SENATE)


def test_laptop_gets_money_from_a_cloud_server_by_its_public_address(room):
    server, ann = room.add_behind_nat("server", "1-65535"), room.add_behind_nat("ann")
    assert "has paid 10\n" in hold_lesson(server, ann, SENATE, public="10.77.0.1")
