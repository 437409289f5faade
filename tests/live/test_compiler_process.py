"""Tests of `run_in_subprocess`, which runs Python code in a child process."""

import asyncio
from pathlib import Path

import pytest

from raclette.live.compiler_process import run_in_subprocess


def test_run_aside_awaits_the_child_and_ends_it_on_cancellation(tmp_path: Path) -> None:
    async def story() -> None:
        made = tmp_path / "made"
        await run_in_subprocess(f"from pathlib import Path; Path({str(made)!r}).touch()")
        assert made.exists()
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.01):
                await run_in_subprocess("import time; time.sleep(3600)")  # the block would last as long as the process

    asyncio.run(story())
