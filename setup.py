"""Build hook; all metadata is in pyproject.toml."""

import shutil
from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py


class CleanBuild(build_py):
    """A build that starts empty: setuptools keeps files of earlier builds, which would change the fingerprint."""

    def run(self) -> None:
        """Delete the package's earlier build, then copy its files."""
        shutil.rmtree(Path(self.build_lib, "raclette"), ignore_errors=True)
        super().run()


setup(cmdclass={"build_py": CleanBuild})
