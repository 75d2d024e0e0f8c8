# SPDX-License-Identifier: MIT
"""The types of ASGI, and functions that find the key of a request."""

from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any

Message = MutableMapping[str, Any]  # also a scope
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Message, Receive, Send], Awaitable[None]]

KEY_HEADER = "Regfast-Key"


def key_from_path(scope: Message) -> str:
    """A `key` for ASGIMiddleware: the decoded path as the application's routes see it, without its first slash.
    It leaves out the server's `root_path`, and the prefix under which the application is mounted."""
    path: str = scope["path"]
    prefix = scope.get("root_path", "") + "/"
    return path[len(prefix) :] if (path + "/").startswith(prefix) else path[1:]


def key_from_header(scope: Message, name: str = KEY_HEADER) -> str | None:
    """A `key` for ASGIMiddleware: the value of a header, or None. Raises ValueError if the header is repeated or not
    ASCII, because a handler would then see another key than the one that was admitted."""
    values = header_values(scope, name)
    if len(values) > 1:
        raise ValueError(f"the header {name} occurs {len(values)} times; send it once")
    if values and not values[0].isascii():
        raise ValueError(f"the header {name} must be ASCII; percent-encode other keys")
    return values[0].decode() if values else None


def header_values(message: Message, name: str) -> list[bytes]:
    wanted = name.lower().encode()
    return [value for each, value in message.get("headers", ()) if each.lower() == wanted]
