"""A whole secret election for `lab bench election`. The node runs in this process and its clients in another one.

Ballots are encrypted, and only their sum is decrypted. The *organiser* opens the election. Three *trustees* generate
its key in a *ceremony*, and any two of them can decrypt the count. A `Link` is the secret invitation of one voter or
trustee.
"""

import asyncio
import io
import json
import os
import statistics
import tempfile
import threading
import time
from collections import Counter
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import patch

from raclette.chain.genesis import Genesis
from raclette.chain.presets import sample_key
from raclette.cli.progress_bars import progress_bar
from raclette.lab.workers import Died, WorkerDied, Workers
from raclette.ledgers import written_out
from raclette.ledgers.poll.actions import sign_action
from raclette.ledgers.poll.belenios import ballots
from raclette.ledgers.poll.belenios.group import base_times, random_scalar, times
from raclette.ledgers.poll.secret import claims
from raclette.ledgers.poll.secret.records import key_of
from raclette.live.config import NodeConfigFile
from raclette.live.keyfile import load_or_create_key
from raclette.live.process import open_process
from raclette.primitives.signing import Ed25519Signer
from raclette.protocols import DEFAULT_PROTOCOL
from raclette.rpc.config import RpcConfig, RpcLimits
from raclette.rpc.http.server import RpcServer
from raclette.store.files import write_file
from raclette.system.loop import run_loop
from raclette.wallet.client import RpcClient
from raclette.wallet.rpc_errors import RpcError
from raclette.wallet.secret_elections import organiser, trustee, voter
from raclette.wallet.secret_elections.export import write_archive
from raclette.wallet.secret_elections.links import TRUSTEE, Link, new_secret
from raclette.wallet.secret_elections.session import Session

NAME, CHAIN_ID = "bench", 1337
QUESTION = ballots.Question("Who?", tuple("ABCDE"))
# Ballots in one request; the next request follows when they are final.
BATCH = 100
# Ballots whose checks are timed one by one.
SAMPLES = 31
# The longest wait for one answer or one block. The whole run has no limit.
TIMEOUT_S = 600.0
# The first byte of the state keys of secret elections.
PREFIX = key_of(b"")[:1]


def measure(voters: int) -> dict[str, Any]:
    """Return the figures of one ballot and of an election."""
    ballot = _measure_ballot()
    with tempfile.TemporaryDirectory() as folder:
        election: dict[str, Any] = run_loop(_measure_election(Path(folder), voters))
    return ballot | election


def _measure_ballot() -> dict[str, float]:
    """Time a node's check of a ballot, alternating with scalar multiplications as the reference; return medians."""
    # A random curve point serves as the election's public key. `base_times` and `times` are scalar multiplications.
    point, account = base_times(random_scalar(os.urandom)), bytes(20)
    election = ballots.election_text(NAME, description="", key=point, questions=[QUESTION], uuid=new_secret())
    samples = []  # (seconds for a ballot, seconds for a multiplication)
    for _ in range(SAMPLES):
        # A *cast* is the action that carries a ballot. `selected` has the chosen answers' indexes for each question.
        cast = voter.make_cast(NAME, election, voter.new_credential(), account, nonce=0, selected=[[0]])
        scalars, began = [random_scalar(os.urandom) for _ in range(10)], time.thread_time()
        claims.ballot_holds(election, cast, account, weight=1)
        checked = time.thread_time()
        for scalar in scalars:
            times(scalar, point)
        samples.append((checked - began, (time.thread_time() - checked) / len(scalars)))
    ballot_ms, reference_ms = (1_000 * statistics.median(column) for column in zip(*samples, strict=True))
    return {
        "ballot_ms": round(ballot_ms, 2),
        "multiplication_ms": round(reference_ms, 3),
        "ballot_multiplications": round(ballot_ms / reference_ms),
    }


async def _measure_election(folder: Path, voters: int) -> dict[str, Any]:
    """Run one validator while a worker process holds the election; return the costs of both."""
    validator = Ed25519Signer(load_or_create_key(folder / "node.key")).public_key
    rules = written_out("poll", {"organisers": ["0x" + sample_key(0).address.hex()]})  # adds the recommended defaults
    parameters = {"validators": ["0x" + validator.hex()]}
    genesis = Genesis(DEFAULT_PROTOCOL, "poll", CHAIN_ID, protocol_parameters=parameters, ledger_parameters=rules)
    write_file(folder / "genesis.json", json.dumps(genesis.to_json()))
    settings = {"name": NAME, "data_dir": folder, "genesis": folder / "genesis.json"}
    config = NodeConfigFile.model_validate({"node": settings, "network": {"listen": "127.0.0.1:0"}})
    # Counts ballot checks by whether they ran on the event loop's thread. None should.
    checks: Counter[bool] = Counter()
    loop_thread = threading.get_ident()

    def counting_check(election: ballots.Parameters, ballot: ballots.Ballot) -> None:
        checks[threading.get_ident() == loop_thread] += 1
        ballots.check_ballot(election, ballot)

    async with open_process(config) as process:  # starts the node inside this process
        server = RpcServer(process.host, RpcConfig(port=0, limits=RpcLimits(request_s=TIMEOUT_S, delivery_s=TIMEOUT_S)))
        host, port = await server.start()
        try:
            with (
                patch.object(claims, "check_ballot", counting_check),
                # `embedded` starts the worker as a new interpreter, which is safe although this process has threads.
                Workers(partial(hold_election, f"http://{host}:{port}"), count=1, embedded=True) as client,
            ):
                began, loop_began = time.process_time(), time.thread_time()
                # The only job is `hold_election(url, voters)`. `run` blocks, and yields (argument, result).
                ((_, client_figures),) = await asyncio.to_thread(lambda: list(client.run(iter([voters]))))
                if isinstance(client_figures, Died):
                    raise WorkerDied(f"the election's client: {client_figures}")
                cpu, loop_cpu = time.process_time() - began, time.thread_time() - loop_began
        finally:
            await server.stop()
        view = process.node.view
        state, headers = view.state(view.head.hash), map(view.canonical, range(1, view.head.number + 1))
        assert state is not None
        return {
            "voters": voters,
            "node_cpu_s": round(cpu, 1),
            "node_loop_cpu_s": round(loop_cpu, 1),
            "ballot_checks": checks.total(),
            "ballot_checks_on_loop": checks[True],
            "state_bytes": sum(len(key) + len(state.get(key) or b"") for key in state.keys(PREFIX)),
            "blocks": view.head.number,
            "block_bytes": sum(
                len(block.encoded) for header in headers if header and (block := view.block(header.hash))
            ),
            **client_figures,
            # Each ballot must have been checked exactly once, and not on the event loop.
            "correct": client_figures["correct"] and checks == {False: voters},
        }


def hold_election(url: str, voters: int) -> dict[str, Any]:
    """Hold and count the election `NAME` at a node, with the first sample account as organiser."""

    async def run() -> dict[str, Any]:
        async with RpcClient(url, timeout=TIMEOUT_S) as client:
            return await _run_participants(Session(client, NAME, patience=TIMEOUT_S), voters)

    return asyncio.run(run())


async def _run_participants(session: Session, voters: int) -> dict[str, Any]:
    """Play all roles: announce, invite, generate the key, vote, close, verify, decrypt and export."""
    organiser_key, links = sample_key(0), [Link.new(NAME) for _ in range(voters)]
    trustees, secrets = [(name, Link.new(NAME, TRUSTEE)) for name in "XYZ"], [new_secret() for _ in range(3)]
    # `threshold` trustees can decrypt, provided that there are at least `minimum` ballots.
    terms: dict[str, Any] = {"closes": int(time.time()) + 86_400, "threshold": 2, "minimum": 1}
    await organiser.announce(session, organiser_key, title=NAME, questions=[QUESTION], trustees=trustees, **terms)
    await organiser.invite(session, organiser_key, [(link, 1) for link in links])  # each voter has weight 1
    ceremonies = (
        trustee.hold_ceremony(session, link, secret) for (_, link), secret in zip(trustees, secrets, strict=True)
    )
    election = (await asyncio.gather(*ceremonies))[0]["election"]  # the election's parameters, with its public key
    answer_count, chain_id = len(QUESTION.answers), int(await session.client.call("eth_chainId"), 16)
    with progress_bar() as bar:
        for start in bar.track(range(0, voters, BATCH), description=f"casting ballots, {BATCH} at a time"):
            calls = []
            for index, link in enumerate(links[start : start + BATCH], start):
                cast = voter.make_cast(
                    NAME, election, voter.new_credential(), link.key.address, nonce=0, selected=[[index % answer_count]]
                )
                raw = sign_action(link.key, chain_id=chain_id, nonce=0, action=cast)
                calls.append(("eth_sendRawTransaction", ["0x" + raw.hex()]))
            for reply in (replies := await session.client.batch(calls)):
                if isinstance(reply, RpcError):
                    raise reply
            await session.confirm(replies[-1])
        await session.wait_for(lambda status: status["voted"] == voters, "a ballot")
        await organiser.close(session, organiser_key)
        task, began = bar.add_task("verifying", total=voters), time.process_time()
        # A trustee verifies the whole election before decrypting; `audit` is the verified data.
        audit = await trustee.review(session, lambda done, _: bar.update(task, completed=done))
        verification = time.process_time() - began
    await trustee.decrypt(session, secrets[0], audit)
    status = await trustee.decrypt(session, secrets[2], audit)
    archive = io.BytesIO()
    write_archive(audit, archive)
    return {
        "verification_cpu_s": round(verification, 1),
        "export_bytes": archive.tell(),
        # Voter i has chosen answer i modulo the number of answers.
        "correct": status["result"] == [[len(range(choice, voters, answer_count)) for choice in range(answer_count)]],
    }
