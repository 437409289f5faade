"""Group operations on BN254's curve y**2 = x**3 + 3, whose order is prime. None is the point at infinity."""

from raclette.ledgers.evm.precompiles.bn254.field import ORDER, PRIME

type Point = tuple[int, int] | None


def is_on_curve(x: int, y: int) -> bool:
    """Return whether the point satisfies the curve's equation."""
    return (y * y - x * x * x - 3) % PRIME == 0


def add(a: Point, b: Point) -> Point:
    """Add two points by chord or tangent."""
    if a is None or b is None:
        return b if a is None else a
    (ax, ay), (bx, by) = a, b
    if ax != bx:
        slope = (by - ay) * pow(bx - ax, -1, PRIME)
    elif ay == by:
        slope = 3 * ax * ax * pow(2 * ay, -1, PRIME)
    else:
        return None
    x = (slope * slope - ax - bx) % PRIME
    return x, (slope * (ax - x) - ay) % PRIME


def multiply(point: Point, factor: int) -> Point:
    """Return factor * point.

    Doubles and adds in Jacobian coordinates (x = X / Z**2, y = Y / Z**3), which need only one inversion.
    Source: Bernstein, Lange, Explicit-Formulas Database, dbl-2009-l and madd-2007-bl.
    """
    factor %= ORDER
    if point is None or not factor:
        return None
    px, py = point
    x, y, z = px, py, 1
    # Skip "0b" and the leading 1, which the initial value accounts for.
    for bit in bin(factor)[3:]:
        # Double (x, y, z). `scaled_x` is the old x over the new denominator, and `slope` the tangent's numerator.
        y2 = y * y % PRIME
        scaled_x = 4 * x * y2 % PRIME
        slope = 3 * x * x % PRIME
        z = 2 * y * z % PRIME
        x = (slope * slope - 2 * scaled_x) % PRIME
        y = (slope * (scaled_x - x) - 8 * y2 * y2) % PRIME
        if bit == "1":
            # Add (px, py). The order is prime and `factor` is below it, so the points are never equal or opposite.
            z2 = z * z % PRIME
            run, rise = (px * z2 - x) % PRIME, (py * z2 * z - y) % PRIME
            run2 = run * run % PRIME
            run3, scaled_x = run2 * run % PRIME, x * run2 % PRIME
            z = z * run % PRIME
            x = (rise * rise - run3 - 2 * scaled_x) % PRIME
            y = (rise * (scaled_x - x) - y * run3) % PRIME
    inverse = pow(z, -1, PRIME)
    return x * inverse**2 % PRIME, y * inverse**3 % PRIME
