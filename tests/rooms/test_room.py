"""Tests of the room itself: if its obstacles stopped nothing, the other tests of this folder would prove nothing."""

import pytest

pytestmark = pytest.mark.slow

SERVE = """
import socket
server = socket.create_server(("", 7000))
print("serves", flush=True)
while True:
    connection, (source, _) = server.accept()
    connection.sendall(source.encode())
"""


def serve(*hosts):
    for host in hosts:
        host.start(f"python -S -c '{SERVE}'").shows("serves")


def source_seen(caller, address, seconds=60):
    """Return the caller's address as the server at `address` sees it, or the error."""
    call = f'import socket; print(socket.create_connection(("{address}", 7000), {seconds}).recv(99).decode())'
    return caller.run(f"python -S -c '{call}'", may_fail=True).splitlines()[-1]


def test_room_has_names_firewalls_sleep_and_new_addresses(room):
    server, ann = room.add("server"), room.add("ann")
    serve(server, ann)
    assert server.run("getent hosts server").split() == ["127.0.1.1", "server"]
    assert server.run("ip route show default") == ""
    ann.drop_incoming()
    assert source_seen(ann, "server") == "10.77.0.2"
    assert "timed out" in source_seen(server, "ann", 0.3)
    ann.accept_incoming()
    ann.sleep()
    assert "timed out" in source_seen(server, "ann", 0.3)
    ann.move_to("10.77.0.22")
    ann.wake()
    assert source_seen(server, "10.77.0.22") == "10.77.0.1"


def test_router_hides_its_host_unless_it_forwards_the_port(room):
    server, ann, ben = room.add("server"), room.add_behind_nat("ann"), room.add_behind_nat("ben", 7000)
    serve(server, ann, ben)
    assert source_seen(ann, "server") == "10.77.0.2"
    assert "unreachable" in source_seen(server, ann.address)
    assert "refused" in source_seen(server, "10.77.0.2")
    assert source_seen(ann, "10.77.0.3") == "10.77.0.2"
