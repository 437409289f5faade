"""A user's terminal for the tours: commands in one folder, programs that keep running, and a runner of steps."""

import json
import subprocess
import time
import traceback
import urllib.request
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path
from typing import Any

# The longest wait for anything. Wine on a busy machine is slow.
PATIENCE_SECONDS = 300
_direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def until[T](found: Callable[[], T | None], what: str) -> T:
    """Return the first true result of `found`, which may raise OSError meanwhile."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        with suppress(OSError):
            if result := found():
                return result
        time.sleep(0.2)
    raise TimeoutError(f"no {what} after {PATIENCE_SECONDS} s")


def call(url: str, method: str, *parameters: object) -> Any:
    """Return a node's answer to a request of JSON-RPC."""
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}).encode()
    request = urllib.request.Request(url, body, {"Content-Type": "application/json"})
    with _direct.open(request, timeout=PATIENCE_SECONDS) as answer:
        return json.load(answer)["result"]


def coins_of(url: str, address: str) -> float:
    """Return an account's balance on a node's chain."""
    return int(call(url, "eth_getBalance", address, "latest"), 16) / 10**18


class Program:
    """A program that keeps running, with its output in a file."""

    def __init__(self, process: subprocess.Popen[bytes], log: Path) -> None:
        self.process, self._log = process, log

    @property
    def output(self) -> str:
        """All that it has printed."""
        return self._log.read_text("utf-8", "replace")

    def line_with(self, text: str) -> str:
        """Wait for the first whole line that contains `text`."""

        def found() -> str | None:
            has_ended = self.process.poll() is not None
            line = next((line for line in self.output.split("\n")[:-1] if text in line), None)
            assert line or not has_ended, f"the program has ended without {text!r}"
            return line

        return until(found, f"line with {text!r}")

    def type(self, text: str) -> None:
        """Write to its input."""
        assert self.process.stdin is not None
        self.process.stdin.write(text.encode())
        self.process.stdin.flush()


class Terminal:
    """Commands that run in `folder` with these `variables`. `locate` turns a program's name into a command."""

    def __init__(self, folder: Path, variables: Mapping[str, str], locate: Callable[[str], list[str]]) -> None:
        self.folder, self.variables, self._locate = folder, dict(variables), locate
        self._numbers = count()

    def run(self, program: str, *words: str, typed: str | None = "", code: int = 0) -> str:
        """Run a command that must exit with `code`; return its output, after a failure with its errors.

        If `typed` is None, its input is the null device.
        """
        done = subprocess.run(
            [*self._locate(program), *words],
            cwd=self.folder,
            env=self.variables,
            capture_output=True,
            timeout=PATIENCE_SECONDS,
            **({"stdin": subprocess.DEVNULL} if typed is None else {"input": typed.encode()}),
        )
        everything = (done.stdout + done.stderr).decode(errors="replace")
        assert done.returncode == code, f"{program} {words}: exit code {done.returncode}, not {code}\n{everything}"
        assert "Traceback" not in everything, everything
        return everything if code else done.stdout.decode(errors="replace")

    def answer(self, *words: str) -> Any:
        """Return the JSON of a command of Raclette."""
        return json.loads(self.run("raclette", *words, "--json"))

    @contextmanager
    def started(self, program: str, *words: str, **options: Any) -> Iterator[Program]:
        """Run a program during the block, and kill it if it has not ended. `options` are those of `Popen`."""
        log = self.folder / f"{program}-{next(self._numbers)}.log"
        with log.open("wb") as file:
            streams: dict[str, Any] = {"stdin": subprocess.PIPE, "stdout": file, "stderr": file}
            command = [*self._locate(program), *words]
            process = subprocess.Popen(command, cwd=self.folder, env=self.variables, **streams, **options)
        running = Program(process, log)
        with process:
            try:
                yield running
            except BaseException as error:
                error.add_note(f"{program} {words} has printed:\n{running.output[-3_000:]}")
                raise
            finally:
                process.kill()


def run_steps[T](steps: Sequence[Callable[[T], None]], prepare: Callable[[str], T]) -> None:
    """Run the steps, two at a time, on what `prepare` returns for their names. Exit with 1 if any has failed."""

    def passes(step: Callable[[T], None]) -> bool:
        began = time.monotonic()
        try:
            step(prepare(step.__name__))
        except Exception:
            print(f"{step.__name__:<20}FAILED\n{traceback.format_exc()}", flush=True)
            return False
        print(f"{step.__name__:<20}passed in {time.monotonic() - began:.0f} s", flush=True)
        return True

    with ThreadPoolExecutor(2) as pool:
        results = list(pool.map(passes, steps))
    if not all(results):
        raise SystemExit(1)
