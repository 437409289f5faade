"""Tests of the shipped manual: contents, links, pointers in messages, and the build."""

import ast
import re
import shutil
import subprocess
import sys
import tarfile
import zipfile
from collections import Counter
from functools import cache
from pathlib import Path

import pytest

from raclette.cli import manual
from raclette.deploy.compose import BUILD_FILES
from raclette.primitives.errors import Misuse
from raclette.store.files import visible
from raclette.version import MANUAL_FOLDER, fingerprint

ROOT = Path(__file__).parents[1]
PACKAGE = ROOT / "src" / "raclette"
PAGES = [file for file in manual.files() if file.suffix == ".md"]
POINTER = re.compile(r"raclette docs ([a-z0-9][\w#-]*(?:\.(?:py|ipynb|toml|json|sol|yml))?)")
CHECKOUT = re.compile(
    r"(?<![\w/.-])(?:docs|spec|examples)/\w|(?<!--page )(?<![\w-])[\w-]+\.md\b|pip install 'raclette\["
)
# Programs for maintainers, which write pages of a checkout; and the module that finds the pages.
WRITES_A_PAGE = {"lab/compare/docs_page.py", "lab/compare/progress_page.py", "cli/manual.py"}


@cache
def text_of(file):
    return file.read_text("utf-8")


def test_topics_are_unique():
    assert [topic for topic, count in Counter(map(manual.topic_of, manual.files())).items() if count > 1] == []


def test_contents_list_every_page_and_example_once():
    listed = [entry.topic for entries in manual.contents().values() for entry in entries]
    assert sorted([*listed, "index"]) == sorted(manual.topics()), "edit docs/index.md"


@pytest.mark.slow
def test_links_lead_to_shipped_files_and_their_sections():
    shipped = {*manual.files(), *ROOT.glob("docs/img/**/*.*")}
    anchors = {page: {"", *(part.anchor for part in manual.sections(text_of(page)))} for page in PAGES}
    links = [(page.name, *link) for page in PAGES for link in manual.links(page, text_of(page))]
    assert len(links) > 200
    broken = [f"{page}: {to}#{at}" for page, to, at in links if to not in shipped or at not in anchors.get(to, {""})]
    assert not broken, "\n".join(broken)


def test_pages_have_no_diagram_that_needs_a_script():
    assert [page.name for page in PAGES if re.search(r"^ *```+mermaid", text_of(page), re.M)] == []


def texts_for_users():
    """Yield file and text of the package's strings and templates, of all help, and of the public docstrings."""
    for file in sorted(PACKAGE.rglob("*.*")):
        name = file.relative_to(PACKAGE).as_posix()
        if file.suffix in (".html", ".toml", ".js") or (file.suffix == ".py" and "templates" in file.parts):
            yield name, text_of(file)
        elif (
            file.suffix == ".py"
            and name not in WRITES_A_PAGE
            and re.search(CHECKOUT.pattern + "|raclette docs", text_of(file))
        ):
            nodes = list(ast.walk(ast.parse(text_of(file))))
            docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
            for node in nodes:
                if isinstance(node, ast.Constant) and isinstance(node.value, str) and node not in docstrings:
                    yield name, node.value
    for topic in ("commands", "python-api", "rpc"):
        yield topic, text_of(manual.topics()[topic])


@pytest.mark.slow
def test_texts_for_users_name_topics_that_exist_and_no_files_of_a_checkout():
    texts = [(name, text) for name, text in texts_for_users() if "/vendor/" not in name]
    wrong = []
    for name, text in texts:
        # Links and comments of generated pages hold in the shipped manual too.
        plain = re.sub(r"\[[^\]]*\.md\]|\]\([^)]*\)|<!--.*?-->", "", text)
        wrong += [f"{name}: {line.strip()}" for line in plain.splitlines() if CHECKOUT.search(line)]
    pointers = {(name, topic) for name, text in texts for topic in POINTER.findall(text)}
    pointers |= {(page.name, topic) for page in PAGES for topic in POINTER.findall(text_of(page))}
    assert ("cli/docs.py", "voting.py") in pointers
    for name, topic in sorted(pointers):
        try:
            manual.read(topic)
        except Misuse as error:
            wrong.append(f"{name}: {error}")
    assert not wrong, "\n".join(["point to `raclette docs TOPIC`:", *wrong])


@pytest.mark.slow
def test_wheel_from_the_sdist_has_the_manual_and_the_fingerprint_of_the_clone(tmp_path):
    """Of the code, it builds only what finds the manual, and data files are empty: all would take many seconds."""
    clone, source = tmp_path / "clone", tmp_path / "clone" / "src" / "raclette"
    for folder in ("docs", "spec", "examples", "requirements"):
        shutil.copytree(ROOT / folder, clone / folder)
    for file in (
        *ROOT.glob("*.md"),
        *(ROOT / name for name in ("LICENSE", "Dockerfile", "MANIFEST.in", "pyproject.toml", "setup.py")),
    ):
        shutil.copy(file, clone)
    for name in ("version.py", "cli/manual.py", "cli/manual_names.py", "primitives/errors.py"):
        (source / name).parent.mkdir(parents=True, exist_ok=True)
        (source / name).with_name("__init__.py").touch()
        shutil.copy(PACKAGE / name, source / name)
    for file in visible(PACKAGE, "**/*"):
        if file.is_file() and file.suffix not in (".py", ".pyc"):
            stand_in = source / file.relative_to(PACKAGE)
            stand_in.parent.mkdir(parents=True, exist_ok=True)
            stand_in.touch()

    def run(code, folder):
        return subprocess.run(
            [sys.executable, "-c", code], cwd=folder, check=True, capture_output=True, text=True
        ).stdout

    run("from setuptools.build_meta import build_sdist; build_sdist('..')", clone)
    with tarfile.open(next(tmp_path.glob("*.tar.gz"))) as sdist:
        sdist.extractall(tmp_path / "sdist")
    run("from setuptools.build_meta import build_wheel; build_wheel('../..')", next((tmp_path / "sdist").iterdir()))
    with zipfile.ZipFile(next(tmp_path.glob("*.whl"))) as wheel:
        wheel.extractall(tmp_path / "installed")

    package = tmp_path / "installed" / "raclette"
    assert fingerprint(package) == fingerprint(source)
    for file in (*manual.files(), *ROOT.glob("docs/img/**/*.*"), *(ROOT / name for name in BUILD_FILES)):
        assert (package / MANUAL_FOLDER / file.relative_to(ROOT)).read_bytes() == file.read_bytes()
    found = run("from raclette.cli.manual import read; print(read('voting.py')[0])", package.parent)
    assert Path(found.strip()).samefile(package / MANUAL_FOLDER / "examples" / "voting.py")
