"""Quantiles of the beta and Student distributions, for any level and any positive degrees of freedom."""

from functools import lru_cache
from math import exp, inf, lgamma, log, log1p, sqrt
from statistics import NormalDist

# Replaces a zero that would become a divisor.
_TINY = 1e-300
_NORMAL_FROM = 1e7  # degrees of freedom from which Student's quantiles equal the normal ones to six digits


def _continued_fraction(x: float, a: float, b: float) -> float:
    """Evaluate the continued fraction of the incomplete beta function (DLMF 8.17.22) by Lentz's method."""
    # `upper` and `lower` are Lentz's C and D.
    value, upper, lower = 1.0, 1.0, 0.0
    step = 0
    while True:
        step += 1
        m = step // 2
        top = -(a + m) * (a + b + m) if step % 2 else m * (b - m)
        term = top * x / ((a + step - 1) * (a + step))
        lower = 1 / (1 + term * lower or _TINY)
        upper = 1 + term / upper or _TINY
        value *= upper * lower
        if not abs(upper * lower - 1) > 1e-14:  # negated, so that NaN ends the loop too
            return 1 / value


def beta_cdf(x: float, a: float, b: float) -> float:
    """Return the probability that a Beta(a, b) variable is at most `x`."""
    if not 0 < x < 1:
        return float(x >= 1)
    front = exp(lgamma(a + b) - lgamma(a) - lgamma(b) + a * log(x) + b * log1p(-x))
    # The fraction converges quickly only below this point. Above it, use the symmetry I(x; a, b) = 1 - I(1 - x; b, a).
    if x < (a + 1) / (a + b + 2):
        return front * _continued_fraction(x, a, b) / a
    return 1 - front * _continued_fraction(1 - x, b, a) / b


def beta_quantile(probability: float, a: float, b: float) -> float:
    """Return the value that a Beta(a, b) variable stays below with that probability, to ten digits."""
    if not (0 < probability < 1 and a > 0 and b > 0):
        raise ValueError(f"beta quantile of {probability} with shapes {a}, {b}: expected 0 < p < 1 and shapes above 0")
    low, high, x = 0.0, 1.0, a / (a + b)
    scale = lgamma(a + b) - lgamma(a) - lgamma(b)
    while low < x < high:  # Newton's method; bisection where a step leaves the bracket
        excess = beta_cdf(x, a, b) - probability
        low, high = (low, x) if excess > 0 else (x, high)
        # The cap keeps `exp` from overflowing.
        density = exp(min(700.0, scale + (a - 1) * log(x) + (b - 1) * log1p(-x)))
        step = excess / density if density else inf
        if abs(step) <= 1e-10 * min(x, 1 - x):
            break
        x = x - step if low < x - step < high else (low + high) / 2
    return x


@lru_cache(maxsize=1024)
def student(degrees: float, level: float = 0.95) -> float:
    """Return t such that Student's distribution lies between -t and t with probability `level`.

    `degrees` may be fractional, or infinite for the normal distribution. Raises ValueError for values out of range.
    """
    if not (degrees > 0 and 0 < level < 1):
        raise ValueError(f"Student quantile of {level} with {degrees} degrees: expected 0 < level < 1, degrees above 0")
    if degrees >= _NORMAL_FROM:
        return -NormalDist().inv_cdf((1 - level) / 2)
    # If T has Student's distribution, degrees / (degrees + T**2) is Beta(degrees / 2, 1 / 2).
    x = beta_quantile(1 - level, degrees / 2, 0.5)
    return sqrt(degrees * (1 - x) / x)
