"""Measures what a secret election costs in CPU time and bytes, for `lab bench election`.

`_measure_ballot` times the check of one encrypted ballot. `_measure_election` runs a node in this process, while
`hold_election` plays all participants in another process, so that the node's CPU time excludes theirs:

1. The *organiser* announces the election. Each voter and trustee gets a `Link`: an invitation with an account's key.
2. Three *trustees* generate the election's key in a *ceremony*, each from a secret of its own.
3. Each voter encrypts a ballot with that key, and signs it with a new secret, its *credential*.
4. Two trustees decrypt the sum of the ballots.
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

NAME, CHAIN_ID = "bench", 1337  # the election and the node share the name
QUESTION = ballots.Question("Who?", tuple("ABCDE"))
# Ballots in one request; the next request follows when the last of them is final.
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
    """Return the median CPU time of a ballot's check, also in curve multiplications, which compares across machines."""
    # `base_times(n)` is n times the curve's generator, and `times(n, point)` is n times that point.
    point = base_times(random_scalar(os.urandom))  # serves as the election's public key
    account = bytes(20)  # any sender will do, provided that the ballot is made and checked for the same one
    election = ballots.election_text(NAME, description="", key=point, questions=[QUESTION], uuid=new_secret())
    samples = []  # (seconds for a ballot, seconds for a multiplication)
    for _ in range(SAMPLES):
        # A *cast* is the action that carries a ballot. `selected` has the chosen answers' indexes for each question.
        cast = voter.make_cast(NAME, election, voter.new_credential(), account, nonce=0, selected=[[0]])
        scalars = [random_scalar(os.urandom) for _ in range(10)]
        began = time.thread_time()
        claims.ballot_holds(election, cast, account, weight=1)  # raises if the ballot is invalid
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
    # A ballot's check is slow, so the node must run it only once, and in a background thread. The key True counts the
    # checks that blocked the event loop's thread, and False the others.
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
                patch.object(claims, "check_ballot", counting_check),  # `claims` has its own import of this name
                # `embedded` starts the worker as a new interpreter, which is safe although this process has threads.
                Workers(partial(hold_election, f"http://{host}:{port}"), count=1, embedded=True) as client,
            ):
                began, loop_began = time.process_time(), time.thread_time()
                # The only job is `hold_election(url, voters)`. `run` blocks, and yields (argument, result).
                ((_, client_figures),) = await asyncio.to_thread(lambda: list(client.run(iter([voters]))))
                if isinstance(client_figures, Died):  # the worker ended without a result
                    raise WorkerDied(f"the election's client: {client_figures}")
                cpu, loop_cpu = time.process_time() - began, time.thread_time() - loop_began
        finally:
            await server.stop()
        view = process.node.view  # read access to the node's chain
        state = view.state(view.head.hash)
        headers = map(view.canonical, range(1, view.head.number + 1))  # all but the genesis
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
            # Replaces the client's "correct", which covers only the election's result.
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
    organiser_key = sample_key(0)  # the test account that the genesis lists as organiser
    voter_links = [Link.new(NAME) for _ in range(voters)]
    trustees = [(name, Link.new(NAME, TRUSTEE)) for name in "XYZ"]
    trustee_secrets = [new_secret() for _ in range(3)]
    # `threshold` trustees can decrypt, provided that there are at least `minimum` ballots.
    terms: dict[str, Any] = {"closes": int(time.time()) + 86_400, "threshold": 2, "minimum": 1}
    await organiser.announce(session, organiser_key, title=NAME, questions=[QUESTION], trustees=trustees, **terms)
    await organiser.invite(session, organiser_key, [(link, 1) for link in voter_links])  # each voter has weight 1
    ceremonies = (
        trustee.hold_ceremony(session, link, secret)
        for (_, link), secret in zip(trustees, trustee_secrets, strict=True)
    )
    statuses = await asyncio.gather(*ceremonies)  # concurrently, since each trustee waits for the others
    election = statuses[0]["election"]  # JSON text with the questions and the public key; the same for all trustees
    answer_count = len(QUESTION.answers)
    chain_id = int(await session.client.call("eth_chainId"), 16)
    with progress_bar() as bar:
        for start in bar.track(range(0, voters, BATCH), description=f"casting ballots, {BATCH} at a time"):
            calls = []
            for index, link in enumerate(voter_links[start : start + BATCH], start):
                cast = voter.make_cast(
                    NAME, election, voter.new_credential(), link.key.address, nonce=0, selected=[[index % answer_count]]
                )
                raw = sign_action(link.key, chain_id=chain_id, nonce=0, action=cast)
                calls.append(("eth_sendRawTransaction", ["0x" + raw.hex()]))
            replies = await session.client.batch(calls)  # a transaction hash or an error for each
            for reply in replies:
                if isinstance(reply, RpcError):
                    raise reply
            await session.confirm(replies[-1])
        await session.wait_for(lambda status: status["voted"] == voters, "a ballot")  # the text is for errors
        await organiser.close(session, organiser_key)  # long before the deadline "closes"
        task = bar.add_task("verifying", total=voters)
        began = time.process_time()
        # A trustee verifies the whole election before decrypting; `audit` is the verified data.
        audit = await trustee.review(session, lambda done, _: bar.update(task, completed=done))
        verification = time.process_time() - began
    # Any two trustees will do. The second one reaches the threshold, so it also publishes the result.
    await trustee.decrypt(session, trustee_secrets[0], audit)
    status = await trustee.decrypt(session, trustee_secrets[2], audit)
    archive = io.BytesIO()
    write_archive(audit, archive)
    return {
        "verification_cpu_s": round(verification, 1),
        "export_bytes": archive.tell(),
        # Voter i has chosen answer i modulo the number of answers.
        "correct": status["result"] == [[len(range(choice, voters, answer_count)) for choice in range(answer_count)]],
    }
