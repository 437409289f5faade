"""Printable and look-alike texts, for rules of validity, with equal results under every Python version.

It uses Unicode 3.2, which Python keeps beside the newest version, and the tables here. `ucd_3_2_0.normalize` still
reorders and composes later characters by the running Python's tables. So it gets only characters of a fixed version of
Unicode, whose normalisation no later version may change.
Never change this module: it decides which blocks are valid (CODE-1 in spec/user-code.md).
"""

import re
from bisect import bisect_right
from collections.abc import Callable
from itertools import accumulate, groupby
from typing import Literal
from unicodedata import ucd_3_2_0

# The code points from 0 on form runs that are in turn unprintable and printable. These are their lengths in base 36:
# one digit, or several in parentheses. Source: `str.isprintable` of Python 3.14 (Unicode Character Database 16.0.0).
_RUN_LENGTHS = """
w(2n)yc1(ju)2647111k1(b1)1(12)2(1e)231(1j)8r46hm1(5c)1(1c)2(1n)2(2t)e(1n)2(1d)2f1s211b5v8(23)1(4h)18222m1711342922248142
152p2316422m17121212211542233174117ha319131m1712152a131321f42c771318222m1712152922237342152ia216331432111232333c45331421
61el5d131n1g291314721321242a7m131n1a152913147262142a13cd131(1f)13164g2q131i3o191127314611186a23c(1m)4t(11)211151o111n251
1171a24w(20)1(10)4(13)1(10)1f1d(11)(5i)11512(ah)142711142(15)142x142711142f1(1l)142(1v)2w3q6(2e)262(hs)1s3(2h)7m9o9kcd13
12c(2m)2a6a6e1b6(2h)7(17)5(1y)av1c4c413(16)25b(18)4q6b3(1q)2(1t)1t2b6a6e2v(1d)(25)1(4m)8(1o)3f3(1q)5(17)2b8(17)5(eu)262
(12)26281111111v2(1h)1f1e261j2319ho8(1b)h22r1d3xfxf(3w)4(ii)mbl(1ec)2w1(9p)5(19)11512(1k)72eo97171717171717171(3i)yq1
(2h)c(5y)qg1(1r)1(2e)2(2v)5(17)1(2m)1(2e)9(1c)1(mlp)3(1j)9(9o)k(54)8(5q)221118l(1n)3a6(1k)8(1y)8c6(38)bu3(26)1b4x1(1j)9e
2a2(2v)osa6262697171(1o)4(3i)2a6(8mc)cn4(1d)(6is)(a6)2(2y)(12)7c55q151112121(3h)g(cd)2(1i)71w(16)6(1f)1j14451(3r)4(5a)36
2626233717d22c1q1j121f2ey(3f)534(19)3(2g)1d31(1b)(1a)(3m)t3(1d)fs4(10)9u5(17)5u1(11)4e(16)(4e)2a6(10)4(10)4(14)8(1g)bc1f
17121b1f17123(1g)c(8n)9ma8o61(16)19(1x)6211(18)12312n1(20)89(1c)j125x3r51(1s)(1k)4k2(1e)1258131t234a797(1s)w(13)4c9(1i)3
t2r5q74c7(28)(21)(1j)(1f)d(1f)7(1a)8a6(12)3t82(5s)v1(16)1322g3(1j)(18)8(16)mq(12)skn9(26)4(10)9(1q)15dp7a6(1h)1i8(13)9
(2o)1kbi1(1b)(1q)711141f1b6(1n)5a6418222m1712151a22232161572735ba11211(12)1a1121141a1282t(2k)15u(20)8a(4m)(1i)2(12)y(1x)
ba6dj(1m)6a6ksr2f4n(55)(1o)(2s)(2b)c82128121u122c9a(1y)82(1a)2br(20)8(2b)d(21)7a(52)yea691(19)1eat3w2m1e(21)7121(18)3112
198a66121(11)12167a(8m)p7h1(15)3t(2d)1f(1e)d(pn)(2u)(33)15b(5g)(218)(2r)d(ts)gma(32z)5(g7)(5a1)(1m)(1c6)(ft)7v1a4(29)1a6
u26a(1y)aa171l5j(c0)(1m)(5i)(2j)(2t)(23)4(1l)7h(1s)5b2e(4qg)8(ye)(15)a(6w7)417121(83)f1t321e48(b0)(1s4)(2z)5d397a24(31c)
(6y)6(c4)(24)(1a)2n9(38)(1o)(6u)a(13)2(22)8(34)l(1y)(3e)kckc(2f)9p(3r)(2d)1(1z)122122241c11171(1t)1428171s141511371(9g)2
(84)2(ji)f51f(uo)v66(5x)71h2712155(1q)x1(34)(19)3e2a42(8w)vh(1m)51(cw)(16)(5y)(17)41(dc)714121f1(5h)2g(15)(24)4a42(lt)
(1w)(24)(1p)(5e)41r1211211a141111614111111312112111111111121124171414111a1h53151h(1g)2(7i)(18)4(2s)cf2f1f1(11)a(4u)(1k)t
d(18)4972e6(4a)(rc)4h3d3(3b)4(2n)6c41fc4(1k)8a6(14)8u2c42(1q)(9g)ce2d3a5(1k)7f2b697(43)1(2u)(sm)(wyo)w(37e)6(66)2(4g2)e
(5rl)f(ha)(1wi)(f2)(15u)(3t7)5(38g)(f9e8)(6o)(47bk)
"""
_RUN_ENDS = tuple(accumulate(int(digits, 36) for digits in re.findall(r"(?<=\()[0-9a-z]+|[0-9a-z]", _RUN_LENGTHS)))
# Unicode's Default_Ignorable_Code_Point: without width, or shown as nothing.
_INVISIBLE = re.compile(
    "[\u00ad\u034f\u061c\u115f\u1160\u17b4\u17b5\u180b-\u180f\u200b-\u200f\u202a-\u202e\u2060-\u206f\u3164"
    "\ufe00-\ufe0f\ufeff\uffa0\ufff0-\ufff8\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0000-\U000e0fff]"
)
_SPACES = re.compile("[\u0020\u00a0\u1680\u2000-\u200a\u202f\u205f\u2800\u3000]+")
# Characters that look as Latin letters or as plain signs do (from Unicode's confusables.txt), by script.
_CONFUSABLES: dict[int, int | str] = {
    # Cyrillic
    **str.maketrans(
        "\u0410\u0412\u0415\u0405\u0406\u0408\u041a\u041c\u041d\u041e\u0420\u0421\u0422\u0425\u04ae\u051a\u051c\u0474\u04c0\u0430\u0435\u0455\u0456\u0458\u043e\u0440\u0441\u0443\u0445\u04bb\u0501\u051b\u051d\u0475\u04cf",
        "ABESlJKMHOPCTXYQWVlaesijopcyxhdqwvl",
    ),
    # Greek
    **str.maketrans(
        "\u0391\u0392\u0395\u0396\u0397\u0399\u039a\u039c\u039d\u039f\u03a1\u03a4\u03a5\u03a7\u03bf\u03bd",
        "ABEZHlKMNOPTYXov",
    ),
    # Armenian
    **str.maketrans("\u0555\u0585\u0570\u054f\u053c", "OohSL"),
    # Cherokee
    **str.maketrans("\u13aa\u13ac\u13df\u13bb\u13ab\u13e6\u13de\u13b7\u13e2\u13da\u13b3\u13c3\u13d9", "AECHJKLMPSWZV"),
    # Roman numerals
    **str.maketrans(
        "\u2160\u2164\u2169\u216c\u216d\u216e\u216f\u2170\u2174\u2179\u217c\u217d\u217e\u217f", "lVXLCDMivxlcdm"
    ),
    # Latin
    **str.maketrans("I|\u01c0\u0261", "lllg"),
    # Hyphens
    **str.maketrans("\u2010\u2011\u2012\u2013\u2212", "-----"),
    # Quotation marks
    **str.maketrans("\u2018\u2019\u02bc\u2032", "''''"),
    # Ligatures
    0xFB00: "ff",
    0xFB01: "fi",
    0xFB02: "fl",
    0xFB03: "ffi",
    0xFB04: "ffl",
    0x2026: "...",
    0x0133: "ij",
}


def is_printable(text: str) -> bool:
    """Return what `text.isprintable()` does under Python 3.14. Earlier versions accept a subset of that."""
    return text.isprintable() if text.isascii() else all(bisect_right(_RUN_ENDS, ord(char)) % 2 for char in text)


def visual_form(text: str) -> str:
    """Return a form that is equal for look-alike texts, and empty for a blank text."""
    visible = _SPACES.sub(" ", _INVISIBLE.sub("", text)).strip(" ")
    # Decompose first, so that the base letter of an accented character is translated too.
    return _normalise("NFC", _normalise("NFD", visible, _is_in_unicode_3_2).translate(_CONFUSABLES), _is_in_unicode_3_2)


def strict_visual_form(text: str) -> str:
    """Return `visual_form` with the marks up to Unicode 16 ordered and composed too, so that more texts are equal."""
    return _normalise("NFC", visual_form(text), is_printable)


def _is_in_unicode_3_2(character: str) -> bool:
    return ucd_3_2_0.category(character) != "Cn"


def _normalise(form: Literal["NFC", "NFD"], text: str, is_known: Callable[[str], bool]) -> str:
    """Normalise each run of known characters, and leave the others in their places."""
    runs = ((known, "".join(run)) for known, run in groupby(text, is_known))
    return "".join(ucd_3_2_0.normalize(form, run) if known else run for known, run in runs)
