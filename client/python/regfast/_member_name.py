# SPDX-License-Identifier: MIT
"""The header that names the member for which a request is meant."""

from urllib.parse import quote

from ._library import bytes_of
from ._scope import Message

MEMBER_HEADER = b"regfast-member"

# The name of each open registration of this process, by the id() of its Registration.
open_names: dict[int, bytes] = {}


def member_name(group: str, id: str) -> bytes:
    """Returns GROUP/ID. Each byte other than ASCII letters, digits and "-._~" is percent-encoded in both parts."""
    return f"{quote(bytes_of(group, 'group'), safe='')}/{quote(bytes_of(id, 'id'), safe='')}".encode()


def take_name(scope: Message) -> bytes:
    """Removes the header, which the application could pass on to another service. Returns its last value, or b""."""
    name = b""
    others = []
    for header in scope.get("headers", ()):
        if header[0].lower() == MEMBER_HEADER:
            name = header[1]
        else:
            others.append(header)
    scope["headers"] = others
    return name
