"""The command-line interface. `main` is the console script."""

import os


def main() -> None:
    """Run the command line. Everything is imported here, so that `import raclette` stays light."""
    os.environ.setdefault("PYTHONUNBUFFERED", "1")
    from raclette.cli.streams import prepare_streams
    from raclette.primitives.gc_tuning import collect_after_imports

    collect_after_imports()
    prepare_streams()
    from raclette.cli.app import app

    app()
