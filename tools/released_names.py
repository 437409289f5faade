"""The names that the current release offers to programs. Running this lists those of the installed code.

`released_names.txt` has the release in its first line, and then a line for each name. A change that removes a name must
delete its line, so that the removal shows in a diff. Keys of stored files are never removed.
"""

import ast
import inspect
import re
from annotationlib import Format, get_annotations
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from types import ModuleType

from pydantic import BaseModel

from raclette import __version__
from raclette.cli import manual
from raclette.cli.app import load
from raclette.cli.commands import ENTRIES
from raclette.dev.backend import DevBackend
from raclette.dev.chain import DevChain
from raclette.dev.rpc_table import Plan, make_genesis, methods_of
from raclette.explorer.routes import _PAGES
from raclette.live.config import NodeConfigFile, TrackerConfigFile
from raclette.rpc.methods import method_table
from raclette.webapp.methods import page_methods

FILE = Path(__file__).parents[1] / "tests/compatibility/released_names.txt"
_STORED_FILES = ("node.toml ", "tracker.toml ", "scenario ")
_ADDED_BY_LIBRARIES = {"model_config", "model_post_init"}


def offered() -> set[str]:
    """Return the names that the installed code offers."""
    return {
        *_commands(),
        *_methods(),
        *(f"route /explorer/{name} {parts}" for name, parts in _PAGES),
        *_scenario_keys(),
        *_python_names(),
        *_settings("node.toml", NodeConfigFile),
        *_settings("tracker.toml", TrackerConfigFile),
    }


def released() -> tuple[str, set[str]]:
    """Return the listed release and its names."""
    version, *names = FILE.read_text("utf-8").splitlines()
    return version, set(names)


def _commands() -> Iterator[str]:
    for path in ENTRIES:
        command = " ".join(("raclette", *path))
        words = [word for parameter in load(path).params for word in (*parameter.opts, *parameter.secondary_opts)]
        arguments = [word for word in words if not word.startswith("-")]
        yield command
        yield from (f"{command} {word}" for word in words if word not in arguments)
        yield from (f"{command} <{place}: {word}>" for place, word in enumerate(arguments, 1))


def _methods() -> Iterator[str]:
    dev = methods_of(DevBackend(DevChain(make_genesis(Plan()))))
    for server, table in {"node": method_table(), "pages": page_methods(bytes(32)), "dev": dev}.items():
        yield from (f"rpc {server} {name}" for name in table.methods)


def _scenario_keys() -> Iterator[str]:
    """Yield the keys and kinds in the generated reference, which the gate compares with the code."""
    for section in manual.sections(manual.read("scenario-keys")[1]):
        if section.anchor == "what-each-host-supports":
            continue  # that table only repeats keys, and its rows may change
        for row in re.findall(r"(?m)^\| `.*", section.text):
            yield from (f"scenario {section.anchor} {key}" for key in re.findall("`(.+?)`", row.split("|")[1]))


def _python_names() -> Iterator[str]:
    """Yield the public modules with their names, and the names and members in the generated reference."""
    for public in public_modules():
        yield f"python {public}"
        yield from (f"python {public} {name}" for name in names_in(import_module(public)))
    module = ""
    for section in manual.sections(manual.read("python-api")[1]):
        if section.level == 2:
            module = section.title.removeprefix("Module ")
        elif section.level == 3:
            name = f"python {module} {section.title}"
            yield name
            yield from (f"{name}.{member}" for member in re.findall(r"(?m)^- `(?:async )?(\w+)", section.text))


def public_modules() -> list[str]:
    """Return the modules that the manual calls public."""
    return re.findall(r"`(raclette[\w.]*)`", manual.read("public-modules")[1])


def names_in(module: ModuleType) -> Iterator[str]:
    """Yield a module's `__all__`, or else the names that it defines, and the members that their classes define."""
    for name in getattr(module, "__all__", None) or _defined(inspect.getsource(module)):
        yield name
        for base in getattr(getattr(module, name), "__mro__", ()):
            if base.__module__.startswith("raclette"):
                members = {*vars(base), *get_annotations(base, format=Format.FORWARDREF)} - _ADDED_BY_LIBRARIES
                yield from (f"{name}.{member}" for member in members if not member.startswith("_"))


def _defined(source: str) -> Iterator[str]:
    """Yield the public names that a module's top level defines, unlike those that it imports."""
    for statement in ast.parse(source).body:
        match statement:
            case ast.FunctionDef(name) | ast.AsyncFunctionDef(name) | ast.ClassDef(name):
                names = [name]
            case ast.Assign([target]) | ast.AnnAssign(target):
                names = [part.id for part in getattr(target, "elts", [target]) if isinstance(part, ast.Name)]
            case _:
                names = []
        yield from (name for name in names if not name.startswith("_"))


def _settings(prefix: str, model: type[BaseModel]) -> Iterator[str]:
    for key, field in model.model_fields.items():
        yield f"{prefix} {key}"
        if isinstance(field.annotation, type) and issubclass(field.annotation, BaseModel):
            yield from _settings(f"{prefix} {key}", field.annotation)


if __name__ == "__main__":
    stored_keys = {name for name in released()[1] if name.startswith(_STORED_FILES)}
    FILE.write_text("".join(f"{line}\n" for line in (__version__, *sorted(stored_keys | offered()))), "utf-8")
