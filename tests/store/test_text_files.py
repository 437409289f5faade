"""Tests of reading text files that users edit, and that the source never depends on the locale's encoding."""

import ast
import re
from pathlib import Path

import pytest

import raclette
from raclette.primitives.text import TextError
from raclette.store.text_files import read_json, read_toml


def test_a_file_that_cannot_be_read_is_named_with_the_line(tmp_path: Path) -> None:
    file = tmp_path / "Käse.toml"
    for data, said in (
        (b"a = 1\nb = 'K\xe4se'\n", "not UTF-8 (line 2): save it as UTF-8"),
        (b"a = 1\nb =\n", "line 2: invalid TOML: Invalid value"),
        (b"a" * 101, "is larger than 100 bytes"),
    ):
        file.write_bytes(data)
        with pytest.raises(TextError) as caught:
            read_toml(file, size_max=100)
        assert str(caught.value) == f"{file}: {said}"
    file.write_text('\ufeff{"a": "Käse"}', encoding="utf-8")
    assert read_json(file) == {"a": "Käse"}


# Modules that read only text that ships with Raclette, that it wrote itself, or that the kernel provides.
_OWN = {
    "webapp/site.py",
    "cli/app.py",
    "cli/benchmarks/all.py",
    "cli/benchmarks/etcd.py",
    "cli/benchmarks/speed_page.py",
    "cli/ethereum/dev.py",
    "cli/manual.py",
    "deploy/local_network.py",
    "lab/compare/docs_page.py",
    "lab/experiments/published.py",
    "lab/mutants/page.py",
    "lab/scenario/library.py",
    "ledgers/evm/contracts/__init__.py",
    "system/other_processes.py",
    "system/usage.py",
    "live/server_copies.py",
    "sim/models.py",
    "store/installation.py",
    "store/synced.py",
    "testing/suite_work.py",
}
_TEXT_MODE = re.compile(r"[rwax]\+?t?")


@pytest.mark.slow
def test_source_reads_user_files_through_text_files_and_names_every_encoding() -> None:
    source = Path(raclette.__file__).parent
    for path in source.rglob("*.py"):
        text, name = path.read_text("utf-8"), path.relative_to(source).as_posix()
        assert "import tomllib" not in text or name == "primitives/text.py", f"{name}: use raclette.primitives.text"
        assert ".read_text(" not in text or name in _OWN, f"{name}: use raclette.store.text_files"
        assert "json.load(" not in text, f"{name}: use raclette.store.text_files"
        if re.search(r"\.(?:read|write)_text\(|open\(.*\"[rwax]", text):
            for call in (node for node in ast.walk(ast.parse(text)) if isinstance(node, ast.Call)):
                assert not _asks_the_locale(call), f"{name}:{call.lineno}: say which encoding"
                assert not _asks_for_line_ends(call), f"{name}:{call.lineno}: say which newline"


def _asks_for_line_ends(call: ast.Call) -> bool:
    """Writes text without `newline`, which would give CRLF on Windows."""
    if any(keyword.arg == "newline" for keyword in call.keywords):
        return False
    function = getattr(call.func, "attr", getattr(call.func, "id", ""))
    modes = {part.value for part in call.args if isinstance(part, ast.Constant)}
    is_method = isinstance(call.func, ast.Attribute)
    return (function == "write_text" and is_method) or (function in ("open", "fdopen") and bool(modes & {*"wax"}))


def _asks_the_locale(call: ast.Call) -> bool:
    """Reads or writes text without `encoding`."""
    if any(keyword.arg == "encoding" for keyword in call.keywords):
        return False
    function = getattr(call.func, "attr", getattr(call.func, "id", ""))
    if function in ("read_text", "write_text"):
        return isinstance(call.func, ast.Attribute) and len(call.args) < (1 if function == "read_text" else 2)
    modes = [part.value for part in call.args if isinstance(part, ast.Constant) and isinstance(part.value, str)]
    return function in ("open", "fdopen") and any(map(_TEXT_MODE.fullmatch, modes))
