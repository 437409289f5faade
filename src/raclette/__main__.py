"""Entry point for `python -m raclette`."""

from raclette.cli import main

main()
