"""Files of an HTML form (`multipart/form-data`), with bounds on the number of parts and the size of their headers.

`email.parser` takes up to 16 us for a byte of such a body, so a form of 1 MiB would keep a core busy for 17 s. Here the
body is split at its boundary, which takes less than a millisecond. Source: RFC 7578 and RFC 2046, section 5.1.
"""

import re
from pathlib import PurePath
from typing import NamedTuple

from raclette.primitives.errors import ConfigError

# Most parts (fields and files) of a form, and most header bytes of one part.
PARTS_MAX = 100
PART_HEADER_BYTES_MAX = 1_024
# RFC 2046 allows 70 characters.
BOUNDARY_BYTES_MAX = 70

_PARAMETER = re.compile(rb';[ \t]*(name|filename)=(?:"((?:[^"\\]|\\.)*)"|([^;\s"]+))', re.IGNORECASE)
_DISPOSITION = re.compile(rb"^content-disposition:[ \t]*form-data(.*)$", re.IGNORECASE | re.MULTILINE)


class Form(NamedTuple):
    """Text fields by name, and (name, content) of each file that was chosen."""

    fields: dict[str, str]
    files: list[tuple[str, bytes]]


def read_form(body: bytes) -> Form:
    """Read a form. Raises ConfigError if it has too many parts or breaks the format."""
    # The first line is "--", the boundary, and a line break of two bytes.
    delimiter, _, _ = body[: BOUNDARY_BYTES_MAX + 4].partition(b"\r\n")
    if len(delimiter) < 3 or not delimiter.startswith(b"--") or len(delimiter) > BOUNDARY_BYTES_MAX + 2:
        raise ConfigError("the form has no boundary; send it as multipart/form-data, as browsers do")
    # The first boundary has no line break before it.
    parts = (b"\r\n" + body).split(b"\r\n" + delimiter, PARTS_MAX + 2)[1:]
    if len(parts) > PARTS_MAX + 1:
        raise ConfigError(f"the upload form has more than {PARTS_MAX} parts; upload fewer files")
    form = Form({}, [])
    for part in parts:
        if part.startswith(b"--"):  # the closing boundary ends with "--"
            return form
        _read_part(part, form)
    raise ConfigError("the upload is incomplete: the form ends before its last boundary; send the files again")


def _read_part(part: bytes, form: Form) -> None:
    """Add one field or file. The part begins with the rest of its boundary's line."""
    headers_end = part.find(b"\r\n\r\n", 0, PART_HEADER_BYTES_MAX)
    if headers_end < 0:
        raise ConfigError(
            f"a part of the upload form has no headers, or more than {PART_HEADER_BYTES_MAX} bytes of them"
        )
    disposition = _DISPOSITION.search(part[:headers_end])
    parameters = (
        {key.lower(): quoted or bare for key, quoted, bare in _PARAMETER.findall(disposition[1])} if disposition else {}
    )
    content = part[headers_end + 4 :]
    if b"filename" in parameters:
        name = re.sub(rb"\\(.)", rb"\1", parameters[b"filename"]).decode("utf-8", "replace")
        if name:  # a browser sends an empty name where no file was chosen
            form.files.append((PurePath(name).name, content))
    elif b"name" in parameters:
        form.fields[parameters[b"name"].decode("utf-8", "replace")] = content.decode("utf-8", "replace")
