"""Selection of the JavaScript files to check: all that are neither exempt nor vendored."""

import subprocess
import tempfile
from pathlib import Path

EXEMPT = Path("tools/javascript/exempt.txt")
PAGE_LIBRARIES = "src/raclette/webapp/static/vendor/"
VENDORED = (PAGE_LIBRARIES, "tests/explorer/axe-core/")


def all_scripts(root: Path) -> list[str]:
    """Return the JavaScript files below `root`, committed or not, without those that git ignores."""
    listing = ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "*.js", "*.mjs", "*.cjs"]
    with tempfile.TemporaryDirectory() as empty:
        git = ["git"]
        if not (root / ".git").exists():
            # An unpacked archive has no repository. With an empty one, git still applies .gitignore.
            subprocess.run(["git", "init", "--quiet", "--bare", empty], check=True)
            git += ["--git-dir", empty, "--work-tree", "."]
        names = subprocess.check_output([*git, *listing], cwd=root, text=True).split("\0")
    return sorted({name for name in names if (root / name).is_file()})


def exempt_scripts(root: Path) -> list[str]:
    """Return the entries of the list of exempt files."""
    lines = (root / EXEMPT).read_text(encoding="utf-8").splitlines()
    return [line for line in lines if line and not line.startswith("#")]


def checked_scripts(root: Path) -> list[str]:
    """Return the JavaScript files that must pass the checks."""
    exempt = exempt_scripts(root)
    return [name for name in all_scripts(root) if name not in exempt and not name.startswith(VENDORED)]
