"""Usage, in the repository's root: python -m javascript lint|format|types PROGRAMS

PROGRAMS is the folder with `biome` and `tsc`. The exit code is that of the program, or 0 if there is no file to check.
"""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

from javascript.files import PAGE_LIBRARIES, all_scripts, checked_scripts
from raclette.webapp.imports import PACKAGES

ROOT = Path()
BIOME_CONFIG = Path(__file__).with_name("biome.json")
COMPILER_OPTIONS = {
    "strict": True,
    "checkJs": True,
    "noEmit": True,
    "target": "es2023",
    "lib": ["es2023", "dom"],
    "types": [],
    # Like a browser, this mode requires the suffix of an imported file.
    "module": "nodenext",
    # The pages' import map.
    "paths": {
        name + end: [f"./{PAGE_LIBRARIES}{folder}/{file}"]
        for name, folder in PACKAGES.items()
        for end, file in (("", "index.js"), ("/*", "*"))
    },
}


def run_biome(programs: Path, *options: str) -> int:
    """Check lint rules, format and the order of imports; return the exit code."""
    if not (checked := checked_scripts(ROOT)):
        print("Biome: no JavaScript file to check")
        return 0
    strict = ["--error-on-warnings", "--diagnostic-level=warn", f"--config-path={BIOME_CONFIG}"]
    return subprocess.call([programs / "biome", "check", *strict, *options, "--", *checked])


def run_tsc(programs: Path) -> int:
    """Check the types of the files in `src`; return the exit code.

    tsc also reports errors in imported files, unless a comment in them turns that off. So it runs on a copy of the
    scripts, in which the exempt and vendored ones have this comment.
    """
    if not (checked := [name for name in checked_scripts(ROOT) if name.startswith("src/")]):
        print("tsc: no JavaScript file to check")
        return 0
    with tempfile.TemporaryDirectory() as folder:
        for name in all_scripts(ROOT):
            copy = Path(folder, name)
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes((b"" if name in checked else b"// @ts-nocheck\n") + (ROOT / name).read_bytes())
        project = {"compilerOptions": COMPILER_OPTIONS, "files": checked}
        Path(folder, "tsconfig.json").write_text(json.dumps(project), encoding="utf-8")
        Path(folder, "package.json").write_text('{"type": "module"}', encoding="utf-8")
        return subprocess.call([programs.absolute() / "tsc"], cwd=folder)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["lint", programs]:
            sys.exit(run_biome(Path(programs)))
        case ["format", programs]:
            sys.exit(run_biome(Path(programs), "--write"))
        case ["types", programs]:
            sys.exit(run_tsc(Path(programs)))
    sys.exit(__doc__)
