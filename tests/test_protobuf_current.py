"""Test that the generated code beside each `.proto` file matches its current source."""

from hashlib import sha256
from pathlib import Path

import pytest

import raclette

SOURCES = sorted(Path(raclette.__file__).parent.rglob("*.proto"))


@pytest.mark.parametrize("source", SOURCES, ids=lambda path: path.parent.name)
def test_the_generated_code_is_current(source: Path) -> None:
    generated = source.with_name(f"{source.stem}_pb2.py").read_text("utf-8")
    assert generated.endswith(f"# sha256 of the .proto: {sha256(source.read_bytes()).hexdigest()}\n"), "make protobuf"
