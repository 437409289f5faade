"""Tests that supported systems, Python versions and requirements are stated alike, and that `make` keeps to them."""

import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.specifiers import SpecifierSet
from packaging.utils import canonicalize_name

ROOT = Path(__file__).parents[1]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
THIS = (ROOT / ".python-version").read_text().strip()


def test_python_versions_agree_everywhere() -> None:
    accepted = SpecifierSet(PROJECT["requires-python"])
    assert [f"3.{minor}" for minor in range(100) if f"3.{minor}.1" in accepted] == [THIS]
    assert re.findall(r"Python :: (3\.\d+)", " ".join(PROJECT["classifiers"])) == [THIS]
    for page in ("README.md", "CONTRIBUTING.md", "docs/start/install.md"):
        assert re.search(r"Python (3\.\d+)", (ROOT / page).read_text())[1] == THIS


# Requirements


def requirements_in(name: str) -> list[Requirement]:
    lines = (ROOT / "requirements" / name).read_text().splitlines()
    return [Requirement(line.rstrip(" \\")) for line in lines if line[:1].isalnum()]


@pytest.mark.parametrize("file", sorted((ROOT / "requirements").glob("*.in")), ids=lambda file: file.name)
def test_requirements_have_lower_bounds_and_are_locked_within_them(file: Path) -> None:
    lock = "dev.txt" if file.name == "testing.in" else f"{file.stem}.txt"
    locked = {canonicalize_name(one.name): one for one in requirements_in(lock)}
    for wanted in requirements_in(file.name):
        assert {bound.operator for bound in wanted.specifier} & {">=", "=="}, wanted
        found = locked[canonicalize_name(wanted.name)]
        (pin,) = found.specifier
        assert wanted.specifier.contains(pin.version, prereleases=True), wanted
        assert found.marker or not wanted.marker, wanted
    assert "://" not in (ROOT / "requirements" / lock).read_text()


def test_developers_exclude_no_release_that_users_get() -> None:
    assert "\n-r testing.in\n" in (ROOT / "requirements/dev.in").read_text()
    assert {bound.operator for one in requirements_in("dev.in") for bound in one.specifier} == {">="}


# What macOS lacks: GNU's tools and flags, bash 4, make 3.82. Comments are not searched.
NOT_ON_MACOS = re.compile(
    r"\b(nproc(?!=)|sha\d+sum|md5sum|realpath +[\"$]|timeout +\d|tac|flock|setsid|mapfile|readarray|declare -A|wait -n"
    r"|readlink -f|sed -[ir]|grep -\w*P|stat -c|date -d|xargs -r|cp -\w*[uT])"
    r"|\.ONESHELL|\$\(file |&>>|\|&|\$\{\w+(,,|\^\^)"
)


@pytest.mark.parametrize("file", [ROOT / "Makefile", *sorted((ROOT / ".ci").iterdir())], ids=lambda file: file.name)
def test_scripts_use_only_tools_that_macos_has(file: Path) -> None:
    lines = [line for line in file.read_text().splitlines() if not line.lstrip().startswith("#")]
    assert [line for line in lines if NOT_ON_MACOS.search(line)] == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("pattern", "files"),
    [
        (r"\b(fsync|fdatasync)\(|import .*\b(fsync|fdatasync)\b", {"system/files.py"}),
        (r"ru_maxrss", {"system/usage.py"}),
        (r"setrlimit", {"system/limits.py"}),
        # Each of these works without /proc, or runs only on Linux.
        (
            r"[\"']/(proc|sys|dev/shm)\b",
            {"cli/benchmarks/all.py", "cli/ethereum/dev.py", "lab/testbed/namespaces.py", "system/usage.py"}
            | {"deploy/launcher.py", "live/transport/tls.py", "store/view.py", "system/other_processes.py"},
        ),
        (
            r"os\.(sched_[gs]etaffinity|posix_fa|O_DIRECT\b|O_TMPFILE|O_PATH|pipe2|eventfd|pidfd|waitid\b|fork)|prctl"
            r"|SIGRTM|sig(timedwait|waitinfo)|TCP_(KEEPIDLE|CORK|QUICKACK|USER_TIMEOUT)|epoll|[\"']fork[\"']\)\.",
            {"deploy/launcher.py", "system/usage.py"},
        ),
    ],
)
def test_calls_that_differ_between_systems_have_one_place(pattern: str, files: set[str]) -> None:
    package = ROOT / "src/raclette"
    found = {str(file.relative_to(package)) for file in package.rglob("*.py") if re.search(pattern, file.read_text())}
    assert found == files


# The environment that `make` creates

# An interpreter that reports VERSION and PREFIX, lacks the module MISSING, and makes environments with a fake pip.
PYTHON = """#!{python} -S
import os, sys
if sys.argv[1] == "-c":
    sys.version_info, sys.base_prefix, sys._base_executable = {version}, {prefix!r}, sys.argv[0]
    sys.modules |= {{"venv": os, "ensurepip": os, {missing!r}: None}}
    exec(sys.argv[2])
else:
    import venv
    folder = os.path.abspath(sys.argv[3])
    venv.create(folder, symlinks=True)
    open(f"{{folder}}/lib/python{this}/site-packages/pip.py", "w").close()
    with open(f"{{folder}}/bin/pip", "w") as pip:
        pip.write(f'#!/bin/sh\\n# {{folder}}/bin/python\\necho "$*" >> installed\\ntest ! -e offline\\n')
    os.chmod(pip.name, 0o755)
"""


class Checkout:
    """A copy of the files that `make setup` reads, with a PATH that has no Python but those that a test adds."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.tools = folder / "checkout", folder / "tools"
        for name in (".ci", "requirements"):
            shutil.copytree(ROOT / name, self.folder / name)
        for name in ("Makefile", "pyproject.toml", ".python-version"):
            shutil.copy(ROOT / name, self.folder)
        self.tools.mkdir()
        for name in ("make", "bash", "dirname", "sed", "uname", "rm", "mkdir", "touch", "getconf"):
            (self.tools / name).symlink_to(shutil.which(name) or name)

    def add_python(self, name: str, version: str, missing: str = "nothing", prefix: str = sys.base_prefix) -> None:
        numbers = tuple(map(int, version.split(".")))
        (self.tools / name).write_text(
            PYTHON.format(python=sys.executable, version=numbers, missing=missing, prefix=prefix, this=THIS)
        )
        (self.tools / name).chmod(0o755)

    def make(self, *words: str) -> subprocess.CompletedProcess[str]:
        environment = {"PATH": str(self.tools)}
        return subprocess.run(["make", "-s", *words], cwd=self.folder, env=environment, capture_output=True, text=True)

    def is_replaced(self, *words: str) -> bool:
        """Run `make setup`, which must succeed; return whether it made a new environment."""
        (self.folder / ".venv/old").touch()
        done = self.make("setup", *words)
        assert done.returncode == 0, done.stderr
        assert (self.folder / ".venv/run.stamp").exists()
        return not (self.folder / ".venv/old").exists()


@pytest.fixture
def checkout(tmp_path: Path) -> Checkout:
    return Checkout(tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("version", "missing", "said"),
    [
        ("3.13", "nothing", f"needs Python {THIS}, and python3 is 3.13"),
        ("3.1", "nothing", f"needs Python {THIS}, and python3 is 3.1:"),
        ("3.99", "nothing", f"needs Python {THIS}, and python3 is 3.99"),
        (None, "nothing", f"needs Python {THIS}, and python3 cannot be run"),
        (THIS, "ensurepip", "lacks the module venv or ensurepip"),
    ],
)
def test_make_refuses_an_unusable_python(checkout: Checkout, version: str | None, missing: str, said: str) -> None:
    if version:
        checkout.add_python("python3", version, missing)
    done = checkout.make("setup")
    (line,) = [line for line in done.stderr.splitlines() if not line.startswith("make")]
    assert done.returncode != 0
    assert said in line
    assert not (checkout.folder / ".venv").exists()


@pytest.mark.slow
def test_make_finds_a_supported_python_unless_one_is_given(checkout: Checkout) -> None:
    checkout.add_python("python3", "3.9")
    checkout.add_python(f"python{THIS}", THIS)
    assert "python3 is 3.9" in checkout.make("setup", "PYTHON=python3").stderr
    assert checkout.make("setup").returncode == 0
    (checkout.folder / "installed").unlink()
    assert not checkout.is_replaced()
    assert not (checkout.folder / "installed").exists()


@pytest.mark.slow
@pytest.mark.parametrize("installer", ["uv", "micromamba"])
def test_make_gets_a_supported_python_from_an_installer(checkout: Checkout, installer: str) -> None:
    checkout.add_python("python3", "3.99")
    checkout.add_python("fetched", THIS)
    folder = f"build/python{THIS}/bin"
    script = f"#!/bin/sh\nmkdir -p {folder} && {shutil.which('cp')} {checkout.tools}/fetched {folder}/python\n"
    (checkout.tools / installer).write_text(script)
    (checkout.tools / installer).chmod(0o755)
    done = checkout.make("setup")
    assert done.returncode == 0, done.stderr


@pytest.mark.slow
@pytest.mark.parametrize("change", ["unfinished", "moved", "another Python"])
def test_make_replaces_an_unusable_environment(checkout: Checkout, change: str) -> None:
    checkout.add_python("python3", THIS)
    checkout.add_python("other", THIS, prefix="/opt/other")
    if change == "unfinished":
        (checkout.folder / "offline").touch()
    assert (checkout.make("setup").returncode != 0) == (change == "unfinished")
    (checkout.folder / "offline").unlink(missing_ok=True)
    if change == "moved":
        checkout.folder = checkout.folder.rename(checkout.folder.with_name("moved"))
    assert checkout.is_replaced(*(["PYTHON=other"] if change == "another Python" else []))


@pytest.mark.slow
@pytest.mark.parametrize(("folder", "file"), [(".venv", ".venv"), (".venv", ".venv/.notes"), ("work", "work/notes")])
def test_make_deletes_nothing_that_is_not_an_environment(checkout: Checkout, folder: str, file: str) -> None:
    checkout.add_python("python3", THIS)
    (checkout.folder / file).parent.mkdir(exist_ok=True)
    (checkout.folder / file).write_text("kept")
    done = checkout.make("setup", f"VENV={folder}")
    assert done.returncode != 0
    assert f"{folder} is not a virtual environment" in done.stderr
    assert (checkout.folder / file).read_text() == "kept"


@pytest.mark.slow
def test_make_fills_an_empty_mount_point(checkout: Checkout) -> None:
    checkout.add_python("python3", THIS)
    (checkout.folder / ".venv").mkdir()
    (checkout.tools / "rm").unlink()
    (checkout.tools / "rm").write_text(f'#!/bin/sh\ntest "$2" != .venv && exec {shutil.which("rm")} "$@"\n')
    (checkout.tools / "rm").chmod(0o755)
    assert checkout.make("setup").returncode == 0


def test_make_help_lists_the_targets_under_headings(checkout: Checkout) -> None:
    (checkout.tools / "awk").symlink_to(shutil.which("awk") or "awk")
    groups = [group.splitlines() for group in checkout.make("help").stdout.split("\n\n")]
    targets = {heading: [line.split()[1] for line in lines] for heading, *lines in groups}
    assert {"lint", "types", "imports"} <= set(targets["Checks of every change"])
    documented = re.findall(r"(?m)^([\w-]+):.*## ", (ROOT / "Makefile").read_text())
    assert [name for names in targets.values() for name in names] == documented
