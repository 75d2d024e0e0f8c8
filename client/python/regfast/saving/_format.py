# SPDX-License-Identifier: MIT
"""Writes and reads a file of saved values.

The file has the line MAGIC, and then blocks. A block has a CRC-32 of all its further bytes, its kind, its number of
values, the size of its body, and the body. The body has the size of each key and value in turn, and then these
themselves. The last block has the kind END, the number of values in the file, and no body. All numbers have 32 bits,
and are little-endian.

Release 0.6 wrote a line of JSON for each value, without a checksum or an end mark. Such files are only read.
"""

import base64
import json
import re
import struct
import zlib
from collections.abc import Iterator
from itertools import accumulate, pairwise
from pathlib import Path
from typing import BinaryIO, NamedTuple

from .._library import KEY_SIZE_MAX, VALUE_SIZE_MAX
from .._store import Pairs

MAGIC = b"regfast map 1\n"
LINE_START = b'{"key"'
CHECKSUM = struct.Struct("<I")
HEAD = struct.Struct("<III")
UNMARKED, IN_DOUBT, END = 1, 2, 3
SIZES_SIZE = 8  # bytes for the sizes of one key and its value
BLOCK_SIZE = 16 << 10  # A block ends with the value that reaches this size.
BODY_SIZE_MAX = BLOCK_SIZE + SIZES_SIZE + KEY_SIZE_MAX + VALUE_SIZE_MAX


class Block(NamedTuple):
    keys: list[bytes]
    values: list[bytes]
    is_in_doubt: bool


def write_values(output: BinaryIO, unmarked: Pairs, in_doubt: Pairs) -> None:
    output.write(MAGIC)
    total = 0
    for kind, pairs in (UNMARKED, unmarked), (IN_DOUBT, in_doubt):
        for fields in batches(pairs):
            count = len(fields) // 2
            sizes = struct.pack(f"<{len(fields)}I", *map(len, fields))
            write_block(output, kind, count, b"".join([sizes, *fields]))
            total += count
    write_block(output, END, total, b"")


def batches(pairs: Pairs) -> Iterator[list[bytes]]:
    """Yields the keys and values of each block, in turn."""
    fields: list[bytes] = []
    size = 0
    for key, value in pairs:
        fields += key, value
        size += SIZES_SIZE + len(key) + len(value)
        if size >= BLOCK_SIZE:
            yield fields
            fields = []
            size = 0
    if fields:
        yield fields


def write_block(output: BinaryIO, kind: int, count: int, body: bytes) -> None:
    head = HEAD.pack(kind, count, len(body))
    output.write(checksum_of(head, body) + head)
    output.write(body)


def checksum_of(head: bytes, body: bytes) -> bytes:
    return CHECKSUM.pack(zlib.crc32(body, zlib.crc32(head)))


def is_of_later_release(file: Path) -> bool:
    if not file.is_file():
        return False
    with file.open("rb") as source:
        start = source.read(2 * len(MAGIC))
    return not start.startswith(MAGIC) and re.match(rb"regfast map \d+\n", start) is not None


def read_blocks(file: Path) -> Iterator[Block | None]:
    """Yields each whole block, and None for each sign of damage. It goes on after a damaged body."""
    if not file.is_file():
        yield None
        return
    with file.open("rb") as source:
        start = source.read(len(MAGIC))
        if start != MAGIC:
            # An unfinished file of either format has the same suffix, and its start may be damaged.
            if start.startswith(LINE_START) or file.suffix == ".jsonl" or (file.suffix != ".map" and has_line(file)):
                source.seek(0)
                yield from map(parse_line, source)
                return
            yield None
        total = 0
        while True:
            checksum = source.read(CHECKSUM.size)
            head = source.read(HEAD.size)
            if len(head) < HEAD.size:
                break
            kind, count, size = HEAD.unpack(head)
            if kind == END and checksum == checksum_of(head, b"") and count == total and not source.read(1):
                return
            if not 0 < size <= BODY_SIZE_MAX:
                break
            body = source.read(size)
            is_whole = checksum == checksum_of(head, body)
            yield parse_block(kind, count, body) if is_whole else None
            total += count
        yield None


def parse_block(kind: int, count: int, body: bytes) -> Block | None:
    if kind not in (UNMARKED, IN_DOUBT) or count * SIZES_SIZE > len(body):
        return None
    sizes = struct.unpack_from(f"<{2 * count}I", body)
    offsets = list(accumulate(sizes, initial=count * SIZES_SIZE))
    if offsets[-1] != len(body):
        return None
    fields = [body[begin:end] for begin, end in pairwise(offsets)]
    return Block(fields[::2], fields[1::2], kind == IN_DOUBT)


def has_line(file: Path) -> bool:
    with file.open("rb") as source:
        return any(parse_line(line) for line in source if line.startswith(LINE_START))


def parse_line(line: bytes) -> Block | None:
    try:
        fields = json.loads(line)
        key = fields["key"].encode(errors="surrogateescape")
        return Block([key], [base64.b64decode(fields["value"], validate=True)], bool(fields["in_doubt"]))
    except ValueError, LookupError, TypeError, AttributeError:
        return None


def read_entries(file: Path) -> Iterator[tuple[bytes, bytes, bool]]:
    """Yields each key in the whole blocks, with its value and whether that is in doubt."""
    for block in filter(None, read_blocks(file)):
        for key, value in zip(block.keys, block.values):
            yield key, value, block.is_in_doubt
