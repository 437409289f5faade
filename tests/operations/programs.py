"""Helpers for tests that run other programs, which `make operations` installs."""

import re
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path

from required_programs import report_missing

ROOT = Path(__file__).parents[2]


def program(name):
    """Return the program's path, or report it as missing."""
    return shutil.which(name) or report_missing(f"{name} on the PATH (see `make operations`)")


def output_of(*words, **options):
    """Run a command that must succeed; return its output and errors."""
    done = subprocess.run(list(map(str, words)), capture_output=True, text=True, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


@contextmanager
def running(*words, **options):
    """Run a server; pytest captures its output."""
    process = subprocess.Popen(list(map(str, words)), **options)
    try:
        yield process
    finally:
        process.terminate()
        try:
            process.wait(30)
        finally:
            process.kill()


def block_of(page, text):
    """Return the only code block of a page under docs/operate that contains `text`."""
    blocks = re.findall(r"^```\w+\n(.*?)^```", (ROOT / "docs/operate" / page).read_text("utf-8"), re.M | re.S)
    (block,) = (block for block in blocks if text in block)
    return block


def replaced(text, replacements):
    """Apply the replacements, each of which must occur."""
    for old, new in replacements.items():
        assert old in text
        text = text.replace(old, str(new))
    return text
