"""The lists of voters that the organiser's page and the command must read alike."""

import tomllib
from pathlib import Path

FOLDER = Path(__file__).with_name("voter_lists")
EXPECTED = tomllib.loads((FOLDER / "expected.toml").read_text("utf-8"))
LISTS = sorted(path.name for path in FOLDER.iterdir() if path.suffix != ".toml")
