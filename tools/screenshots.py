"""Make the manual's pictures of simulations: the replay page, two findings, and the revenue of selfish mining.

Run by `make pictures`; needs Chromium. The pictures are compressed, since the wheel carries them.
"""

import io
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from chromium import Page
from PIL import Image

IMAGES = Path(__file__).parents[1] / "docs/img"
WIDTH_MAX, SCREENSHOT_WIDTH = 1366, 960
SELFISH = "lab run selfish --set gamma=0,0.5,1 --set blocks=400000 --set engine_blocks=0 --set world_blocks=0"


def raclette(*words: str) -> None:
    """Run a command. Raises CalledProcessError."""
    subprocess.run([sys.executable, "-m", "raclette", *words], check=True, stdout=subprocess.DEVNULL)


def save(png: bytes, name: str) -> None:
    """Write a picture with at most WIDTH_MAX columns, as a smaller WebP or else with 128 colours."""
    picture = Image.open(io.BytesIO(png)).convert("RGB")
    picture.thumbnail((WIDTH_MAX, picture.height))
    if name.endswith(".webp"):
        picture.thumbnail((SCREENSHOT_WIDTH, picture.height))
        picture.save(IMAGES / name, quality=40, method=6)
    else:
        picture.quantize(128, Image.Quantize.FASTOCTREE).save(IMAGES / name, optimize=True)


def write_findings(folder: Path) -> None:
    """Write the pages of README's fork and of the manual's worked example."""

    def run(command: str) -> None:  # a finding exits with 1
        subprocess.run(
            [sys.executable, "-m", "raclette", *command.split()], cwd=folder, check=False, capture_output=True
        )

    unchecked = "--without certificates --without view-quorum"
    run(f"hunt pbft --mutant P1 --tactic rivals --first 444 --seeds 1 --out fork {unchecked}")
    run("hunt pbft --replay fork/replay.json --page fork.html")
    run("new protocol faulty")
    source = folder / "faulty.py"
    source.write_text(source.read_text().replace("gave_up.round < round - 1", "gave_up.round < round"))
    run("hunt faulty --tactic forks --first 7 --seeds 1 --out found")
    run("hunt faulty --replay found/replay.json --page inspector.html")


def main() -> None:
    """Write the pictures."""
    with TemporaryDirectory(ignore_cleanup_errors=True) as name:
        folder = Path(name)
        raclette(*SELFISH.split(), "--out", name)
        save((folder / "selfish-mining.png").read_bytes(), "selfish-mining.png")
        raclette("sim", "nakamoto-selfish", "--page", str(folder / "run.html"))
        page = Page(folder / "profile")
        try:
            page.emulate(WIDTH_MAX, height=900)
            page.open((folder / "run.html").as_uri())
            save(page.screenshot(), "film.webp")
            page.emulate(WIDTH_MAX, height=768)
            write_findings(folder)
            for finding in ("fork", "inspector"):
                page.open((folder / f"{finding}.html").as_uri())
                save(page.screenshot(), f"{finding}.webp")
        finally:
            page.close()


if __name__ == "__main__":
    main()
