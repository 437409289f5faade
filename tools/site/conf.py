"""Sphinx configuration of `make site`. The source folder is the repository, so relative links hold as they are."""

import re
import tomllib
from pathlib import Path

_ROOT = Path(__file__).parents[2]
_FRONT_PAGE = "docs/index"
_REDIRECT = f"""<!doctype html>
<meta charset="utf-8"><meta http-equiv="refresh" content="0; url={_FRONT_PAGE}.html">
<title>Raclette manual</title><a href="{_FRONT_PAGE}.html">Raclette manual</a>
"""

project = "Raclette"
release = tomllib.loads((_ROOT / "pyproject.toml").read_text("utf-8"))["project"]["version"]
root_doc = _FRONT_PAGE
include_patterns = ["*.md", "docs/**", "spec/**"]
exclude_patterns = [".*", "build", "src", "tests"]
extensions = ["myst_parser"]
myst_heading_anchors = 6
smartquotes = False  # it would turn --json into a dash
highlight_language = "none"
# An excerpt with "…" is no valid JSON or TOML. This also hides unknown languages; tests/test_manual.py refuses mermaid.
suppress_warnings = ["misc.highlighting_failure"]

html_theme = "furo"
html_title = f"Raclette {release}"
html_static_path = ["site.css"]
html_css_files = ["site.css"]
html_copy_source = html_show_copyright = html_show_sphinx = html_use_index = False
html_theme_options = {
    f"{theme}_css_variables": {f"color-brand-{use}": colour for use in ("primary", "content", "visited")}
    for theme, colour in (("light", "#8a5200"), ("dark", "#f2c14e"))
}


def _add_navigation(app, name, source):
    """Turn the front page's lists into the sidebar."""
    if name == _FRONT_PAGE:
        for part in source[0].split("\n## ")[1:]:
            pages = [f"{title} <{path}>" for title, path in re.findall(r"^- \[(.+?)\]\((\S+)\.md\)", part, re.M)]
            if pages:
                source[0] += _toctree(f":caption: {part.splitlines()[0]}", *pages)


def _toctree(option, *entries):
    return "\n".join(["\n```{toctree}", ":hidden:", option, "", *entries, "```\n"])


def _add_entry_page(app, error):
    Path(app.outdir, "index.html").write_text(_REDIRECT, "utf-8")


def setup(app):
    """Register the hooks; Sphinx calls this."""
    app.connect("source-read", _add_navigation)
    app.connect("build-finished", _add_entry_page)
