"""Defaults that `--help` shows, kept here so that it need not import the slow-loading registry of protocols."""

DEFAULT_PROTOCOL = "pbft"
