"""Defaults that `--help` shows, kept apart from the registries because those take long to import."""

DEFAULT_PROTOCOL = "pbft"
