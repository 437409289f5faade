"""Recognition of a deployed contract by the code in its compiled file.

The *creation code* runs once and returns the *runtime code*, which the chain stores. A compiler leaves gaps in the
runtime code for the values that only the deployment knows: immutables and the addresses of libraries.

Sources: Solidity's documentation, "Immutable", "Library Linking", "Call Protection For Libraries" and "Contract
Metadata"; for Vyper, the output of 0.3.10 and 0.4.3.
"""

import re
from typing import NamedTuple

from raclette.primitives.spelling import parse_hex

_WORD_BYTES = 32
_PUSH1, _PUSH32, _INVALID = 0x60, 0x7F, 0xFE
# In a compiler's hex, `_PLACEHOLDER` stands for a library's address. It is parsed to the 20 bytes of `_UNLINKED`.
_PLACEHOLDER = re.compile(r"__.{36}__")
_UNLINKED = b"<address of library>"
# A PUSH32 (0x7f) or PUSH20 (0x73) whose operand is a gap. The alternatives are an immutable, a library's own address
# (which the lookbehind allows only at the start of the code), and another library's address.
_GAP = re.compile(rb"\x7f\0{32}|\x73(?<=\A.)\0{20}|\x73" + _UNLINKED)
# The end of solc's metadata, which ends each runtime code: the compiler's version, and the metadata's length.
_SOLC_END = re.compile(rb"\x64solc\x43...\0.", re.DOTALL)
_SOLC_END_BYTES = 11
# Vyper's metadata is a CBOR array: a hash (since 0.4.1), the runtime code's length in one or two bytes, and more.
_VYPER_RUNTIME_LENGTH = re.compile(rb"(?:\x84|\x85\x58\x20.{32})(?:\x18(.)|\x19(..))", re.DOTALL)
_VYPER_VERSION_KEY = b"\xa1\x65vyper\x83"


class RuntimePattern(NamedTuple):
    """What a compiled file says about its contract's runtime code. The empty pattern matches no code."""

    # The runtime code with its gaps if `is_exact`; otherwise the creation code, which contains it.
    template: bytes = b""
    is_exact: bool = True
    # Vyper appends the immutables to the runtime code instead of leaving gaps.
    is_vyper: bool = False
    # Unless `is_exact`: the offset in `template` after the constructor, where solc puts the runtime code.
    constructor_end: int = 0

    @classmethod
    def of(cls, creation: bytes, runtime: bytes = b"") -> RuntimePattern:
        """Return the pattern of a contract. `runtime` is empty if its file has only the creation code."""
        is_vyper = _VYPER_VERSION_KEY in creation
        if is_vyper and not runtime:
            runtime = _vyper_runtime(creation)
        if runtime:
            return cls(runtime, is_vyper=is_vyper)
        return cls(creation, is_exact=False, constructor_end=_constructor_end(creation))

    def matches(self, code: bytes) -> bool:
        """Return whether the deployed `code` is this contract's, with any values in the gaps."""
        if not self.is_exact:
            return self._follows_constructor(code) or self._ends_creation_code(code)
        if self.is_vyper and (len(code) - len(self.template)) % _WORD_BYTES == 0:
            code = code[: len(self.template)]  # drop the appended immutables, which are whole words
        return _matches_template(self.template, code)

    def _follows_constructor(self, code: bytes) -> bool:
        """Return whether `code` is the part of the creation code that starts right after the constructor."""
        # Constants and the code of contracts that this one creates can follow the runtime code, so its length is
        # unknown. Require that `code` ends in solc's metadata; otherwise a mere prefix would match.
        start = self.constructor_end
        is_whole = _SOLC_END.fullmatch(code[-_SOLC_END_BYTES:]) is not None
        return is_whole and _matches_template(self.template[start : start + len(code)], code)

    def _ends_creation_code(self, code: bytes) -> bool:
        """Return whether `code` is a suffix of the creation code."""
        # A short suffix could be equal by chance, so it must exceed a quarter of the creation code. If metadata
        # precedes the suffix, this contract's runtime code has ended, and the suffix is that of a contract it creates.
        return (
            len(code) > len(self.template) // 4
            and _matches_template(self.template[-len(code) :], code)
            and not _SOLC_END.search(self.template[: -len(code)])
        )


def parse_unlinked(text: str) -> bytes:
    """Parse hex code for a pattern, with a gap for each library's placeholder. Invalid text gives empty code."""
    try:
        return parse_hex(_PLACEHOLDER.sub(_UNLINKED.hex(), "".join(text.split())))
    except ValueError:
        return b""


def _matches_template(template: bytes, code: bytes) -> bool:
    """Return whether `code` is not empty, and equals the template outside its gaps."""
    if not code or len(code) != len(template):
        return False
    start = 0
    for gap in _GAP.finditer(template):
        operand = gap.start() + 1
        if template[start:operand] != code[start:operand]:
            return False
        start = gap.end()
    return template[start:] == code[start:]


def _constructor_end(creation: bytes) -> int:
    """Return the offset after the first INVALID instruction, with which solc ends a constructor."""
    offset = 0
    while offset < len(creation) and (opcode := creation[offset]) != _INVALID:
        operand_bytes = opcode - _PUSH1 + 1 if _PUSH1 <= opcode <= _PUSH32 else 0
        offset += 1 + operand_bytes
    return offset + 1


def _vyper_runtime(creation: bytes) -> bytes:
    """Return the runtime code, which precedes the metadata; empty if the metadata does not give its length."""
    metadata_bytes = int.from_bytes(creation[-2:])  # the metadata ends with its own length
    match = _VYPER_RUNTIME_LENGTH.match(creation[-metadata_bytes:])
    if not match:
        return b""
    runtime_bytes = int.from_bytes(match[1] or match[2])  # the one-byte or the two-byte form
    return creation[:-metadata_bytes][-runtime_bytes:]
