"""Test that the code blocks of docs/use/python-library.md run, in order, as one program."""

import re
from pathlib import Path
from typing import Any

import pytest

PAGE = Path(__file__).parents[2] / "docs" / "use" / "python-library.md"


@pytest.mark.slow
def test_the_code_of_the_page_runs() -> None:
    pieces = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)
    assert len(pieces) == 8
    names: dict[str, Any] = {"__name__": "library_page"}
    for piece in pieces:
        exec(compile(piece, str(PAGE), "exec"), names)
    assert names["answer"]
