"""The audit of the recordings: their replay in another process, which has another hash seed than the nodes."""

import asyncio
import json
import os
import sys
from collections.abc import Sequence
from pathlib import Path

RECORDING_HASH_SEED, REPLAY_HASH_SEED = 1, 2


def tool_environment(hash_seed: int) -> dict[str, str]:
    """Return the environment of a process that runs a module of this package."""
    paths = filter(None, (str(Path(__file__).parents[1]), os.environ.get("PYTHONPATH")))
    return os.environ | {"PYTHONPATH": os.pathsep.join(paths), "PYTHONHASHSEED": str(hash_seed)}


async def audit_recordings(files: Sequence[Path]) -> tuple[int, list[str]]:
    """Return the number of turns that had equal effects, and the problems."""
    if not files:
        return 0, ["no node was recorded"]
    pipe, environment = asyncio.subprocess.PIPE, tool_environment(REPLAY_HASH_SEED)
    command = [sys.executable, "-m", "soak.replay", *map(str, files)]
    process = await asyncio.create_subprocess_exec(*command, stdout=pipe, stderr=pipe, env=environment)
    output, messages = await process.communicate()
    results = [json.loads(line) for line in output.splitlines()]
    problems = [f"{file}: {one['problem']}" for file, one in zip(files, results, strict=False) if one["problem"]]
    if len(results) < len(files):
        problems.append(f"{files[len(results)]}: the replay exited with {process.returncode}: {messages.decode()}")
    return sum(one["turns"] for one in results), problems
