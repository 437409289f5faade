"""The part of a language's catalogue that one page needs, so that a first visit loads no texts of the others."""

import json
import re
from collections.abc import Mapping

from raclette.webapp.imports import modules_of

# The beginnings of the paths of each page's scripts.
SCRIPTS = {
    "wallet": ("lib/", "wallet/", "booth/motions.js", "booth/standings.js"),
    "booth": ("lib/", "booth/", "wallet/accounts.js", "wallet/backup-words.js"),
}
_KEY = re.compile(rb'\b(?:t|rich)\(\s*("(?:[^"\\\n]|\\.)*")')


def page_catalogues(files: Mapping[str, bytes]) -> dict[str, bytes]:
    """Return `texts/PAGE/CODE.json` for each `texts/CODE.json` among the site's files."""

    def keys_in(paths: tuple[str, ...]) -> set[str]:
        return {key.decode() for name, body in files.items() if name.startswith(paths) for key in _KEY.findall(body)}

    used = {page: keys_in(paths) for page, paths in SCRIPTS.items()}
    used["voter"] = keys_in(tuple(modules_of(["booth/main.js", "booth/voter.js"], files)))
    languages = {name.removeprefix("texts/"): body for name, body in files.items() if re.match(r"texts/.*json$", name)}
    parts = {}
    for page, own in used.items():
        foreign = set().union(*used.values()) - own
        for name, body in languages.items():
            texts = {key: text for key, text in json.loads(body).items() if _written(key) not in foreign}
            parts[f"texts/{page}/{name}"] = _written(texts).encode()
    return parts


def _written(value: object) -> str:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))
