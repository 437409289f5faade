"""Compose the manual's pictures from the screens that the browser walks have saved in $SCREENSHOTS.

Usage: python tools/walk_pictures.py SCREENS PICTURES; `make pictures` runs the walks first.
"""

import sys
from pathlib import Path

from PIL import Image, ImageDraw

HEIGHT, GAP, CORNER = 680, 20, 20
PICTURES = {
    "pages": ("block", "wallet-light-home", "election-ballot"),
    "explorer": ("block",),
    "wallet": ("wallet-light-home", "wallet-light-preview", "wallet-dark-chat", "wallet-dark-votes"),
    "currency": ("treasury", "invitation", "join-maria"),
    "election": ("election-new", "election-ballot", "election-ballot-check", "election-counted", "election-result"),
}


def compose(screens: list[Path], file: Path) -> None:
    """Write the screens side by side, equally high and with round corners."""
    images = [Image.open(screen).convert("RGB") for screen in screens]
    images = [one.resize((one.width * HEIGHT // one.height, HEIGHT), Image.Resampling.LANCZOS) for one in images]
    picture = Image.new("RGB", (sum(one.width + GAP for one in images) + GAP, HEIGHT + 2 * GAP), "#d9d2c3")
    left = GAP
    for one in images:
        mask = Image.new("L", one.size)
        ImageDraw.Draw(mask).rounded_rectangle((0, 0, *one.size), CORNER, fill=255)
        picture.paste(one, (left, GAP), mask)
        left += one.width + GAP
    picture.save(file, quality=72, method=6)  # a PNG is too large for the wheel, and a palette spoils the gradients


def main(screens: Path, pictures: Path) -> None:
    """Write the pictures of the guides, and that of README."""
    for name, parts in PICTURES.items():
        compose([screens / f"{part}.png" for part in parts], pictures / f"{name}.webp")


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
