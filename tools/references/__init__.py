"""The manual's pages that are generated from the code. `make docs` writes them; a test checks that they are current."""

from pkgutil import resolve_name

# Each page, and the function that returns its text.
PAGES = {
    "docs/project/planted-bugs.md": "references.planted_bugs:page",
    "docs/reference/commands.md": "references.commands:page",
    "docs/reference/log-events.md": "references.log_events:page",
    "docs/reference/node-metrics.md": "references.node_metrics:page",
    "docs/reference/parameters.md": "references.parameters:page",
    "docs/reference/python-api.md": "references.python_api:page",
    "docs/reference/rpc.md": "references.rpc:page",
    "docs/reference/scenario-keys.md": "references.scenario_keys:page",
    "docs/reference/settings.md": "references.settings:page",
    "docs/reference/simulation-metrics.md": "references.simulation_metrics:page",
    "spec/network.md": "references.network:page",
}


def text_of(page: str) -> str:
    """Generate one of PAGES."""
    return resolve_name(PAGES[page])()
