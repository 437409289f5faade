"""Tests of a secret election on live nodes in one process, through the client library."""

import asyncio
import json
import threading
import time
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path

import pytest
import uvloop
from secret_world import LEDGERS, ORGANISER, QUESTIONS, make_genesis
from waiting import until

from raclette.ledgers.poll.belenios import ballots
from raclette.ledgers.poll.secret import claims
from raclette.live.config import NodeConfigFile
from raclette.live.keyfile import load_or_create_key
from raclette.live.process import open_process
from raclette.primitives.keys import checksum_address
from raclette.primitives.signing import Ed25519Signer
from raclette.rpc.config import RpcConfig
from raclette.rpc.http.server import RpcServer
from raclette.wallet.client import RpcClient
from raclette.wallet.pins import Pins
from raclette.wallet.proven_client import ProvenClient
from raclette.wallet.secret_elections import organiser, trustee, voter
from raclette.wallet.secret_elections.links import TRUSTEE, Link, new_secret
from raclette.wallet.secret_elections.session import Session
from raclette.wallet.secret_elections.verification import verify


async def start_nodes(stack: AsyncExitStack, folder: Path, ledger: str) -> list[Session]:
    """Start a validator and an observer of a chain on which only the organiser may send."""
    validator = Ed25519Signer(load_or_create_key(folder / "0" / "node.key")).public_key
    genesis = make_genesis(ledger, permissions={"admin": [checksum_address(ORGANISER.address)], "send": []})
    genesis = replace(genesis, protocol_parameters={"validators": ["0x" + validator.hex()]})
    (folder / "genesis.json").write_text(json.dumps(genesis.to_json()))
    nodes, sessions = [], []
    for number in range(2):
        config = {
            "node": {"name": f"n{number}", "data_dir": folder / str(number), "genesis": folder / "genesis.json"},
            "network": {"listen": "127.0.0.1:0", "peers": [str(node.address) for node in nodes]},
        }
        nodes.append(await stack.enter_async_context(open_process(NodeConfigFile.model_validate(config))))
        server = RpcServer(nodes[-1].host, RpcConfig(port=0))
        host, port = await server.start()
        stack.push_async_callback(server.stop)
        client = await stack.enter_async_context(RpcClient(f"http://{host}:{port}"))
        sessions.append(Session(client, "board", interval=0.05))
    await until(lambda: all(node.node.view.peers() for node in nodes), "the nodes are linked")
    return sessions


@pytest.mark.slow
@pytest.mark.parametrize("ledger", LEDGERS)
def test_election_on_live_nodes_verifies_each_ballot_once_off_the_loop(
    ledger: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    threads = []

    def check_ballot(election: ballots.Parameters, ballot: ballots.Ballot) -> None:
        threads.append(threading.current_thread().name)
        ballots.check_ballot(election, ballot)

    monkeypatch.setattr(claims, "check_ballot", check_ballot)

    async def story() -> None:
        async with AsyncExitStack() as stack:
            first, second = await start_nodes(stack, tmp_path, ledger)
            trustees = [(name, Link.new("board", TRUSTEE)) for name in ("Ann", "Bo", "Cy")]
            links, secrets = [Link.new("board") for _ in range(3)], [new_secret() for _ in trustees]
            terms = {"closes": int(time.time()) + 3_600, "trustees": trustees, "threshold": 2, "minimum": 2}
            await organiser.announce(second, ORGANISER, title="Board", questions=QUESTIONS, **terms)
            assert await organiser.invite(second, ORGANISER, [(links[0], 2), (links[1], 5)]) == 2
            assert await organiser.invite(second, ORGANISER, [(links[0], 2)]) == 0
            await asyncio.gather(
                *(trustee.hold_ceremony(second, link, own) for (_, link), own in zip(trustees, secrets, strict=True))
            )
            await organiser.replace(second, ORGANISER, [(links[1], links[2])])
            own = voter.new_credential()
            earlier = await voter.vote(second, links[0], own, [[0], [0]])
            last, _ = await asyncio.gather(
                voter.vote(second, links[0], own, [[1, 2], []]),
                voter.vote(second, links[2], voter.new_credential(), [[], [1]]),
            )
            assert [(await second.ask("receipt", one.receipt))["counts"] for one in (earlier, last)] == [False, True]
            await organiser.close(second, ORGANISER)
            await asyncio.gather(trustee.decrypt(second, secrets[0]), trustee.decrypt(second, secrets[2]))
            await first.wait_for(lambda status: status["phase"] == "counted", "the result")
            audit = await verify(first)
            assert audit.board.status["result"] == [[5, 0, 2, 2], [0, 5]]
            assert (len(audit.ballots), audit.lacks) == (3, None)
            async with ProvenClient(first.client.url, Pins(tmp_path / "wallet"), None, print) as proven:
                await proven.anchor()
                assert (await verify(Session(proven, "board"))).board[1:] == audit.board[1:]

    uvloop.run(story())
    assert [name.partition("_")[0] for name in threads] == ["proofs"] * 3
