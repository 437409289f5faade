"""The picture of an account, as `identicon` in the wallet page's `lib/icons.js` draws it.

The picture is three discs on a coloured square. Bytes of the address's hash choose the hues and the positions. The
numbers must equal those in that script, so that an account looks the same on both pages.
"""

import math
from functools import lru_cache
from hashlib import sha256


@lru_cache(maxsize=1_024)
def identicon(address: bytes) -> str:
    """Return the shapes of the picture as SVG elements in a square of 40. They contain only numbers."""
    seed = sha256(f"0x{address.hex()}".encode()).digest()

    def colour(hue_shift: float, lightness: int) -> str:
        return f"hsl({int(seed[0] * 360 / 256 + hue_shift + 0.5) % 360} 64% {lightness}%)"

    shapes = [f'<rect width="40" height="40" fill="{colour(0, 56)}"/>']
    discs = ((18, 30 + seed[8] / 6, 68), (13, 330 - seed[9] / 6, 42), (7, 150 + seed[10] / 4, 84))
    for index, (radius, hue_shift, lightness) in enumerate(discs):
        angle = (seed[1] / 256 + index / 3 + seed[2 + index] / 1500) * math.tau
        distance = 9 + seed[5 + index] / 40
        x, y = 20 + distance * math.cos(angle), 20 + distance * math.sin(angle)
        shapes.append(f'<circle cx="{x:.1f}" cy="{y:.1f}" r="{radius}" fill="{colour(hue_shift, lightness)}"/>')
    return "".join(shapes)
