"""Runner of a page's commands, in the context that the page has given so far.

`up`, `dev`, `node` and `join` run in the background, as in another terminal, on free ports.
After `up`, commands find its network. Three placeholders are filled in: HASH is the last hash that a command printed,
ADDRESS the last contract deployed, and PROCESS the process of the node that the remark names.
"""

import io
import json
import os
import re
import runpy
import shlex
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, redirect_stdout, suppress
from pathlib import Path

import pytest
from dev_world import World as DevWorld
from waiting import eventually

from cli.meeting import START_S, Meeting
from cli.pages import OPERATORS, Line, parse
from cli.shell import PASSPHRASE, Outcome, Shell, up_here
from raclette.cli import prompts
from raclette.system.files import default_cache

DEFAULT_URL = "http://127.0.0.1:8545"
DEFAULT_PAGE = "http://127.0.0.1:8645"
# Queries whose result follows an earlier command after a moment. They are repeated until they print what is shown.
QUERIES = ("raclette status", "raclette balance", "raclette inbox", "raclette chain peers", "raclette chain tx")
# A prompt, and the answer that the page shows after it. Passphrases are not shown.
PROMPT = re.compile(r"(?:(?:To|Amount|Message) \(.*\): (.*)|Passphrase(?: of .+)?:|Repeat for confirmation:)")


class Reader:
    """A user in the current folder. With `is_real`, `up` and `dev` start processes, else one in-process node."""

    def __init__(self, shell: Shell, home: Path, is_real: bool) -> None:
        self._shell, self._home, self._is_real = shell, home, is_real
        self._running = ExitStack()
        self._meeting: Meeting | None = None
        self._screen: Callable[[], str] = str
        self._url = ""
        self.printed = ""  # standard output of the last command
        self._known: dict[str, str] = {}
        # `true` stands in for the browser. Compiled code is shared with the other tests.
        cache = default_cache() or home / "cache"
        shell.env |= {"HOME": str(home), "XDG_CACHE_HOME": str(cache.parent), "BROWSER": "true"}
        shell.env |= {"RACLETTE_PASSPHRASE": None, "COLUMNS": "120"}

    def type(self, line: Line) -> str:
        """Run a command and return what went wrong, or ""."""
        text = self._filled(line)
        words = shlex.split(text)
        if words[0] == "export":
            self._shell.env.update(word.split("=", 1) for word in words[1:])
            return ""
        if words[0] == "raclette" and self._start(words[1:]):
            return self._until_right(line, lambda: Outcome(0, self._screen(), ""))
        if text.startswith(QUERIES) and self._url:
            return self._until_right(line, lambda: self._run(line, text))
        return self._mistake(line, self._run(line, text))

    def leave(self) -> None:
        """Stop everything that runs in the background."""
        self._running.close()
        self._meeting, self._url = None, ""

    def _filled(self, line: Line) -> str:
        """Return the command with placeholders, variables and the node's URL filled in."""
        text = re.sub(r"\b(HASH|ADDRESS|LINK)\b", lambda found: self._known[found[0]], line.text)
        text = re.sub(r"\$(\w+)", lambda found: self._shell.env.get(found[1]) or found[0], text)
        if "PROCESS" in text:
            (node,) = re.findall(r"node-\d+", line.remark)
            row = rf"(?m)^ *{node} .* (\d+) *$"
            eventually(lambda: re.search(row, self._screen()), f"{node} on the screen")
            text = text.replace("PROCESS", re.findall(row, self._screen())[-1])
        if DEFAULT_PAGE in text and (page := re.search(r"Wallet page: (\S+)", self._screen())):
            text = text.replace(DEFAULT_PAGE, page[1])
        assert self._url or DEFAULT_URL not in text, f"{line.place}: the page has started no node"
        return text.replace(DEFAULT_URL, self._url)

    def _mistake(self, line: Line, done: Outcome) -> str:
        self.printed = done.out
        if done.code != line.exit_code:
            return f"exit code {done.code}\n{done.out}{done.err}"
        for name, pattern in {"HASH": r"\b0x[0-9a-f]{64}\b", "ADDRESS": r"(?<= at )0x\w{40}\b"}.items():
            if found := re.findall(pattern, done.out):
                self._known[name] = found[-1]
        if link := re.search(r"\S+/#/join/\w+", done.out):
            self._known["LINK"] = link[0]
        # Standard error also has progress and notes, which a page may leave out.
        without_notes = re.sub(r"(?m)^note: .*\n", "", done.err)
        forms = (done.out, done.out + done.err, done.err + done.out, without_notes + done.out)
        is_exact = not self._url and line.words[0] == "raclette" and line.words[1] not in ("new", "wallet")
        return "" if any(line.shows(form, not is_exact) for form in forms) else f"prints instead:\n{forms[2]}"

    def _until_right(self, line: Line, run: Callable[[], Outcome]) -> str:
        with suppress(AssertionError):
            eventually(lambda: not self._mistake(line, run()), line.text, every=0.5)
            return ""
        return self._mistake(line, run())

    def _environment(self) -> dict[str, str]:
        path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
        found = {**os.environ, **self._shell.env, "PATH": path}
        return {name: value for name, value in found.items() if value is not None}

    def _run(self, line: Line, text: str) -> Outcome:
        """Run a command that ends by itself: in this process if possible, else in bash."""
        words = shlex.split(text)
        is_plain = not {*OPERATORS, "--install-completion"} & set(words) and "$" not in text
        if is_plain and words[0] == "raclette":
            return self._run_raclette(line, words[1:])
        if is_plain and words[0] == "python" and words[1].endswith(".py"):
            with pytest.MonkeyPatch.context() as patch, redirect_stdout(io.StringIO()) as printed:
                for name, value in self._environment().items():
                    patch.setenv(name, value)
                patch.setenv("RACLETTE_RPC", self._url)  # the test's node is not at the default port
                patch.setattr(sys, "argv", words[1:])
                runpy.run_path(words[1], run_name="__main__")
            return Outcome(0, printed.getvalue(), "")
        command = ["bash", "-o", "pipefail", "-c", f"{text}\nexit $?"]
        done = subprocess.run(command, env=self._environment(), input="", capture_output=True, text=True)
        return Outcome(done.returncode, done.stdout, done.stderr)

    def _run_raclette(self, line: Line, words: list[str]) -> Outcome:
        """Run a command and answer its prompts. If the page shows output, that must include them."""
        if not line.output:
            given = self._shell.env["RACLETTE_PASSPHRASE"]
            # The sample accounts need no passphrase, but a new network's owner does.
            if self._shell.env["RACLETTE_WALLET"] is None and words[0] != "new":
                return self._shell(*words)
            return self._shell(*words, RACLETTE_PASSPHRASE=PASSPHRASE if given is None else given)
        answers = [found[1] or PASSPHRASE for shown in line.output if (found := PROMPT.fullmatch(shown))]
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(prompts, "is_terminal", lambda: bool(answers))
            return self._shell(*words, typed="".join(f"{answer}\n" for answer in answers))

    def _start(self, words: list[str]) -> bool:
        """Start a command that keeps running; return False for any other."""
        match words:
            case _ if "--help" in words:
                return False
            case ["up", *_]:
                self.leave()
                self._start_up(words)
            case ["dev", *_]:
                self.leave()
                self._start_dev(words)
            case ["node", "tracker", *_]:
                self._meet().start_tracker(Path(parse(words)[1]["config"]))
            case ["join", _, *options]:
                self._join(options)
            case ["node", "--config", _]:
                self._running.enter_context(self._process(words))
            case _:
                return False
        return True

    def _start_up(self, words: list[str]) -> None:
        if self._is_real:
            self._shell.env |= dict.fromkeys(("RACLETTE_RPC", "RACLETTE_WALLET", "RACLETTE_PASSPHRASE"))
            self._screen = self._running.enter_context(self._process([*words, "--rpc-port", "0"]))
            eventually(lambda: "raclette join" in self._screen(), "the instructions of up", seconds=START_S)
            self._shell.env.update(re.findall(r"export (\w+)=(\S+)", self._screen()))
            self._url = re.findall(r"JSON-RPC: (\S+),", self._screen())[0]
        else:
            options = parse(words)[1]
            folder = self._home / f"up-{len(list(self._home.iterdir()))}"
            said = self._running.enter_context(up_here(options["ledger"], folder, self._shell, options["permissions"]))
            self._screen = lambda: said
            self._url = str(self._shell.env["RACLETTE_RPC"])

    def _start_dev(self, words: list[str]) -> None:
        if self._is_real:
            self._screen = self._running.enter_context(self._process([*words, "--port", "0", "--json"]))
            eventually(lambda: "\n" in self._screen(), "the first line of dev", seconds=START_S)
            self._url = json.loads(self._screen().splitlines()[0])["rpc"]
        else:
            self._url = self._running.enter_context(closing(DevWorld())).url
        self._shell.env |= {"RACLETTE_RPC": self._url, "WEB3_HTTP_PROVIDER_URI": self._url}

    def _meet(self) -> Meeting:
        self._meeting = self._meeting or self._running.enter_context(closing(Meeting()))
        return self._meeting

    def _join(self, options: list[str]) -> None:
        """Start a node that joins the page's tracker. Later commands use the first one."""
        joined = self._shell("join", self._meet().tracker, *options, "--json", RACLETTE_PASSPHRASE=PASSPHRASE)
        assert joined.code == 0, joined.err
        url = self._meet().start_node(Path(joined.json["folder"]) / "node.toml")
        self._shell.env["RACLETTE_RPC"] = self._url = self._url or url

    @contextmanager
    def _process(self, words: list[str]) -> Iterator[Callable[[], str]]:
        """Run a command as if in a terminal; yield a function that returns its output so far, without styles."""
        log = self._home / f"{words[0]}.log"
        terminal = {} if "--json" in words else {"TTY_COMPATIBLE": "1", "TERM": "xterm"}
        command, environment = [sys.executable, "-m", "raclette", *words], self._environment() | terminal
        with (
            log.open("w") as file,
            subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=file, stderr=file) as running,
        ):

            def printed() -> str:
                text = re.sub(r"\x1b\[[\d;?]*[a-zA-Z]", "", log.read_text(errors="replace"))
                if running.poll() is not None:
                    pytest.fail(f"raclette {' '.join(words)} has ended:\n{text}", pytrace=False)
                return text

            try:
                yield printed
            finally:
                running.terminate()
