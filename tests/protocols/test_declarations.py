"""Tests of protocol declarations and of how the registry finds them."""

import subprocess
import sys
from pathlib import Path

import pytest

from raclette import protocols
from raclette.exams.protocols import exam_runs
from raclette.lab.compare.timeouts import timeout_of
from raclette.lab.tolerance import too_many
from raclette.primitives.errors import ConfigError
from raclette.protocols import PROTOCOLS, Declaration, Protocol, declaration_of, find_protocol
from raclette.protocols.parameters import parse_parameters

ORDER = ["nakamoto", "pbft", "ballot", "hotstuff", "mysticeti", "simplex", "senate", "hybrid"]
OWN = '''"""A protocol that declares itself."""
from raclette.protocols.declaration import Declaration, at_most_one_in
from raclette.protocols.simplex import Parameters, make_engine

DECLARATION = Declaration(
    claim=at_most_one_in(5, "members", "a fifth of the votes", "by assumption"),
    exam=[{"delta_ms": 70}],
    leader_timeout=("delta_ms", 5),
)
'''


def test_registry_lists_a_new_folder_after_the_others(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert list(PROTOCOLS)[: len(ORDER)] == ORDER
    for name in ("zeta", "agora", "kit", *ORDER):
        (tmp_path / name).mkdir()
        (tmp_path / name / "__init__.py").touch()
    (tmp_path / "__pycache__").mkdir()
    monkeypatch.setattr(protocols, "__file__", str(tmp_path / "__init__.py"))
    assert protocols._built_in_names() == [*ORDER, "agora", "zeta"]


@pytest.mark.slow
def test_registry_imports_no_protocol() -> None:
    program = "import sys, raclette.protocols; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout.split()
    assert "raclette.protocols" in loaded
    assert not {f"raclette.protocols.{name}" for name in PROTOCOLS} & set(loaded)


@pytest.mark.parametrize("name", PROTOCOLS)
def test_built_in_protocol_declares_texts_and_valid_parameters(name: str) -> None:
    declared, model = PROTOCOLS[name].declared, PROTOCOLS[name].parameters
    assert declared.explanation
    validators = {"validators": ["0x" + "11" * 32]} if "validators" in model.model_fields else {}
    for values in (*declared.exam, declared.explore):
        parse_parameters(model, {**validators, **values})


def test_tools_read_the_declaration_of_a_users_protocol(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "declaring.py").write_text(OWN)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", list(sys.path))
    assert find_protocol("declaring").description == "A protocol that declares itself"
    assert [exam_run.parameters for exam_run in exam_runs("declaring")] == [{"delta_ms": 70}]
    assert timeout_of("declaring", {"delta_ms": 10}) == (50, "5 x delta_ms")
    assert too_many("declaring", [0], 5, ()) == ""
    assert too_many("declaring", [0], 4, ()).startswith(
        "1 of 4 members are Byzantine; the protocol tolerates at most a fifth of the votes"
    )


def test_unknown_protocol_has_the_default_declaration() -> None:
    assert declaration_of("absent") == Declaration()


@pytest.mark.parametrize("inner", ["hotstuff", "hybrid", "absent", 3, ["pbft"]])
def test_hybrid_rejects_inner_protocol_that_does_not_nest(inner: object) -> None:
    with pytest.raises(ConfigError, match=r"config\.protocol\.inner: .* cannot be used; accepted: pbft, simplex$"):
        parse_parameters(PROTOCOLS["hybrid"].parameters, {"validators": ["0x" + "11" * 32], "inner": inner})


def test_hybrid_accepts_every_protocol_that_declares_nesting(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(PROTOCOLS, "agora", Protocol("agora", own=PROTOCOLS["simplex"].module))
    model = PROTOCOLS["hybrid"].parameters
    assert parse_parameters(model, {"validators": ["0x" + "11" * 32], "inner": "agora"}).inner == "agora"
    assert model.model_json_schema()["properties"]["inner"]["enum"] == ["pbft", "simplex", "agora"]
