"""Tests of the JavaScript part of `make lint`, `make types` and `make format`, with files planted in a copy."""

import hashlib
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from javascript.files import EXEMPT, all_scripts, exempt_scripts
from required_programs import needs, report_missing

ROOT = Path(__file__).parents[1]
NPM = ROOT / "build/javascript"
STATIC = "src/raclette/webapp/static"
# The files that may be exempt, as `digest` of their paths. Nothing is ever added here.
OLDER_THAN_THE_CHECKS = """
0347789d 05ec20e2 0bb94daf 115b3f39 1e87a563 2603634e 30026599 32542940 36cf6b3b 36f663d2 37b274c9 38963afc 3ba34701
3f7f3113 41f8ef0b 471337e8 477e7067 50ddf75e 52274ff3 5590380e 55aeac28 562473a2 5829c30a 5d4292a6 6447d327 67d255f8
67f08517 6d922ff5 7c767731 7dc7e4f0 7e84b0cf 7ee022bd 804778d7 829be0b5 85719b28 89ca3396 8ceafce5 92c851d5 96b3fa2f
98be5e88 9d5f6e7b a1ecab12 a291662f a372ea6e a98ff99c af0ee5a4 b04418d8 b227aa40 b7e5901e b8323de2 b93d8a1c b991a7c6
ba697a51 bd9705f5 bedc51cf c591ead7 c79a7269 cdec5ac7 d7e75467 db6fb90c dd99cefe de36ce6b e0bbc189 e51a8abf e5364971
e5fba531 e96e9cb6 ede8511f efc2949e
"""
TYPED = """\
import { keccak_256 } from "@noble/hashes/sha3.js";
import encodeQR from "qr";
import { sha256 } from "../vendor/noble-hashes-2.5.1/sha2.js";
import { toHex } from "./bytes.js";
import { h } from "./dom.js";

/** @param {Uint8Array[]} secrets */
export function show(secrets) {
  const hashes = secrets.map(secret => toHex(keccak_256(sha256(secret))));
  document.body.append(h("p", hashes, encodeQR(hashes.join(""), "raw"), "This line has more than a hundred columns."));
}
"""
UNTYPED = "export const double = number => 2 * number;\n"
UNFORMATTED = "export const  one = 1\n"


def digest(path: str) -> str:
    return hashlib.sha256(path.encode()).hexdigest()[:8]


def wrong_exemptions(root: Path) -> list[str]:
    allowed = OLDER_THAN_THE_CHECKS.split()
    return [name for name in exempt_scripts(root) if digest(name) not in allowed or not (root / name).is_file()]


def test_exempt_list_only_shrinks() -> None:
    assert wrong_exemptions(ROOT) == [], f"these files are new or deleted: remove them from {EXEMPT}"


def test_exempt_list_refuses_a_new_and_a_deleted_file(tmp_path: Path) -> None:
    kept, deleted, new = "tests/clients/viem.mjs", "tests/clients/ethers.mjs", "tests/clients/new.mjs"
    plant(tmp_path, {kept: "", new: "", str(EXEMPT): f"# A comment.\n{kept}\n{deleted}\n{new}\n"})
    assert wrong_exemptions(tmp_path) == [deleted, new]


def test_lock_has_the_wanted_versions_with_hashes_and_no_registry() -> None:
    wanted = json.loads((ROOT / "requirements/package.json").read_text())["devDependencies"]
    locked = json.loads((ROOT / "requirements/package-lock.json").read_text())["packages"]
    del locked[""]
    assert {name: locked[f"node_modules/{name}"]["version"] for name in wanted} == wanted
    assert [name for name, package in locked.items() if "integrity" not in package or "resolved" in package] == []


def plant(root: Path, texts: dict[str, str]) -> None:
    for name, text in texts.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


def make(root: Path, target: str, path: str = os.environ["PATH"]) -> tuple[bool, str]:
    """Run a target without installing anything; return whether it passed, and its output."""
    words = [shutil.which("make"), "-s", "-o", ".venv/dev.stamp", target]
    done = subprocess.run(words, cwd=root, env={"PATH": path}, capture_output=True, text=True)
    return done.returncode == 0, done.stdout + done.stderr


@pytest.fixture
def copy(tmp_path: Path) -> Path:
    """A copy without .git of the checks and the wallet page, whose scripts are all exempt. Ruff and mypy do nothing."""
    if not ((NPM / "npm.stamp").exists() and all(map(shutil.which, ("git", "node", "npm")))):
        report_missing("git, Node.js, Biome and tsc (make setup-javascript)")
    for name in ("tools/javascript", "tests/explorer/axe-core", "requirements", STATIC):
        shutil.copytree(ROOT / name, tmp_path / name)
    for name in ("Makefile", ".gitignore"):
        shutil.copy(ROOT / name, tmp_path)
    own = [file.relative_to(tmp_path) for file in (tmp_path / STATIC).rglob("*.js")]
    plant(tmp_path, {str(EXEMPT): "".join(f"{file}\n" for file in own if "vendor" not in file.parts)})
    plant(tmp_path, {"build/javascript/npm.stamp": ""})
    (tmp_path / "build/javascript/node_modules").symlink_to(NPM / "node_modules")
    for name, command in (("python", f'exec "{sys.executable}" "$@"'), ("ruff", ""), ("mypy", "")):
        plant(tmp_path, {f".venv/bin/{name}": f"#!/bin/sh\n{command}\n"})
        (tmp_path / ".venv/bin" / name).chmod(0o755)
    return tmp_path


@pytest.mark.slow
@pytest.mark.parametrize("target", ["lint", "types"])
def test_checks_pass_without_new_files(copy: Path, target: str) -> None:
    has_passed, output = make(copy, target)
    assert has_passed, output
    assert "no JavaScript file to check" in output


@pytest.mark.slow
@pytest.mark.parametrize("target", ["lint", "types"])
def test_checks_pass_a_typed_file_that_imports_unchecked_ones(copy: Path, target: str) -> None:
    plant(copy, {f"{STATIC}/lib/planted.js": TYPED, "tests/planted.mjs": UNTYPED, "build/ignored.js": UNFORMATTED})
    has_passed, output = make(copy, target)
    assert has_passed, output
    assert "no JavaScript file to check" not in output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "text", "finding"),
    [
        (f"{STATIC}/lib/planted.js", UNFORMATTED, "format"),
        ("tests/with space/planted.mjs", "export const one = undeclared;\n", "noUndeclaredVariables"),
        (".ci/planted.cjs", "const onlyAWarning = 1;\n", "noUnusedVariables"),
    ],
)
def test_lint_fails_for_a_new_file_anywhere(copy: Path, name: str, text: str, finding: str) -> None:
    plant(copy, {name: text})
    has_passed, output = make(copy, "lint")
    assert not has_passed
    assert any(name in line and finding in line for line in output.splitlines()), output


@pytest.mark.slow
def test_types_reports_the_errors_of_checked_files_only(copy: Path) -> None:
    rewritten = f"{STATIC}/lib/amounts.js"
    errors = {
        f"{STATIC}/lib/planted.js": TYPED + 'show("text");\n',
        "src/raclette/untyped.mjs": UNTYPED,
        "src/raclette/nullable.cjs": 'document.querySelector("p").remove();\n',
        "src/raclette/misspelt.js": 'export { keccak } from "@noble/hashes/sha3.js";\n',
        rewritten: UNTYPED,
    }
    plant(copy, errors | {str(EXEMPT): (copy / EXEMPT).read_text().replace(rewritten, "")})
    has_passed, output = make(copy, "types")
    assert not has_passed
    assert {line.partition("(")[0] for line in output.splitlines() if "error TS" in line} == set(errors)


@pytest.mark.slow
def test_format_changes_only_new_files(copy: Path) -> None:
    before = {name: (copy / name).read_text() for name in all_scripts(copy)}
    plant(copy, {"tests/planted.js": UNFORMATTED})
    assert make(copy, "format")[0]
    after = {name: (copy / name).read_text() for name in all_scripts(copy)}
    assert after == before | {"tests/planted.js": "export const one = 1;\n"}


@pytest.mark.slow
@needs("git")
def test_selection_in_a_checkout_has_tracked_and_untracked_files(tmp_path: Path) -> None:
    plant(tmp_path, dict.fromkeys(["a/tracked.js", "deleted.js", "a/new.mjs", "build/out.js", "a/data.json"], ""))
    shutil.copy(ROOT / ".gitignore", tmp_path)
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    subprocess.run(["git", "add", "a/tracked.js", "deleted.js"], cwd=tmp_path, check=True)
    (tmp_path / "deleted.js").unlink()
    assert all_scripts(tmp_path) == ["a/new.mjs", "a/tracked.js"]


@pytest.mark.slow
def test_lint_names_node_js_if_it_is_missing(tmp_path: Path) -> None:
    shutil.copy(ROOT / "Makefile", tmp_path)
    shutil.copytree(ROOT / "requirements", tmp_path / "requirements")
    has_passed, output = make(tmp_path, "lint", path=str(tmp_path / "no-programs"))
    assert not has_passed
    assert "install Node.js" in output
