# SPDX-License-Identifier: MIT
"""Today's programs work with a later library, whose structs are larger, and a later registry, whose records are longer."""

import contextlib
import re
import shutil
import socket
import socketserver
import struct
import threading

import pytest
from harness import TOP, run, until

pytestmark = pytest.mark.unsanitized  # a sanitizer's allocator is not safe in the child of a program with threads

# These change only with the soname.
FIXED = {f"regfast_{name}" for name in ("key", "meta", "owner", "choice", "ownership", "completion")}
MEMBERS, WATCH = 4, 8
OPTIONAL_FIELDS_SIZE = 14  # of a member record without marks, load and disabled points


def add_field(found):
    """Extends a struct as docs/internals/client.md prescribes."""
    name, body = found.groups()
    if name in FIXED:
        return found[0]
    grown = f"struct {name} {{{body} char added[24]; }};"
    if body.lstrip().startswith("size_t size;"):  # an older program would not have set the padding
        grown += f'_Static_assert(offsetof(struct {name}, added) == sizeof(struct {{{body}}}), "padding at the end");'
    return grown


def build_newer_library(build, directory):
    shutil.copytree(TOP / "client/c/regfast", directory / "client/c/regfast")
    shutil.copy(TOP / "client/c/regfast.h", directory / "client/c")
    for header in directory.glob("client/c/regfast/*.h"):
        header.write_text(re.sub(r"(?ms)^struct (\w+) \{(.*?)^\};", add_field, header.read_text()))
    sources = list(TOP.glob("client/c/**/*.c"))
    library = directory / (build.dir / "client/libregfast.so").resolve().name
    run(
        build.cache["CMAKE_C_COMPILER"],
        "-std=c23",
        "-shared",
        "-fPIC",
        "-fvisibility=hidden",
        "-D_GNU_SOURCE",
        '-DRF_VERSION="9.0.0"',
        "-I",
        directory,
        "-I",
        TOP,
        "-o",
        library,
        *sources,
        build.dir / "gossip/librf_gossip.a",
        build.dir / "core/librf_core.a",
        *run("pkg-config", "--cflags", "--libs", "ck", "libxxhash", "openssl", "zlib").stdout.split(),
        *build.coverage_flags,
        "-lm",
        "-pthread",
        f"-Wl,-z,defs,-soname,{library.name},--version-script={TOP}/client/c/regfast.map",
        timeout=600,
    )
    return library


def extend_records(operation, payload):
    """Gives each member of a page one more field and an unknown flag, and replaces draining with an unknown state."""
    at = 19 if operation == MEMBERS else 28
    at += 1 + payload[at]  # the placement
    extended = payload[:at]
    while at < len(payload):
        if operation == WATCH:
            is_removal = payload[at]
            end = at + (2 + payload[at + 1] if is_removal else 1)
            extended, at = extended + payload[at:end], end
            if is_removal:
                continue
        (size,) = struct.unpack_from("<H", payload, at)
        record = bytearray(payload[at + 2 : at + 2 + size]) + bytes(OPTIONAL_FIELDS_SIZE) + b"\x05later"
        status = 2 + record[0] + record[1 + record[0]] + 2  # after the id, the address and the weight
        record[status] |= 0x88 if record[status] & 0x0F == 4 else 0x80
        extended, at = extended + struct.pack("<H", len(record)) + record, at + 2 + size
    return extended


class NewerRegistry(socketserver.BaseRequestHandler):
    """Relays a connection to a real registry, and extends the member records of its replies."""

    def send_requests(self, upstream):
        with contextlib.suppress(OSError):
            while data := self.request.recv(65536):
                upstream.sendall(data)
            upstream.shutdown(socket.SHUT_RDWR)

    def handle(self):
        with (
            contextlib.suppress(OSError),
            self.server.registry.connect() as upstream,
            upstream.makefile("rb") as replies,
        ):
            threading.Thread(target=self.send_requests, args=(upstream,), daemon=True).start()
            while header := replies.read(12):
                size, operation, status = struct.unpack("<IBB6x", header)
                payload = replies.read(size)
                if operation in (MEMBERS, WATCH) and status in (0, 7, 8):
                    payload = extend_records(operation, payload)
                    self.server.extended.add(operation)
                self.request.sendall(struct.pack("<I", len(payload)) + header[4:] + payload)


@pytest.fixture
def registry(cluster):
    registry = cluster.registry("-allow-leases")
    until(lambda: registry.request("DELETE", "/v1/groups/web/members/none").status == 200, "it confirms writes")
    return registry


@pytest.mark.quick
def test_the_program_works_with_this_library(build, cluster, registry):
    run(build.dir / "tests/whole_api", registry.addr, registry.gossip, f"{cluster.ip}:0")


def test_the_program_works_with_a_newer_library_and_a_newer_registry(build, cluster, registry):
    library = build_newer_library(build, cluster.dir)
    relay = cluster.enter(socketserver.ThreadingTCPServer((cluster.ip, 0), NewerRegistry))
    relay.registry, relay.extended, relay.daemon_threads = registry, set(), True
    threading.Thread(target=relay.serve_forever, daemon=True).start()
    cluster.defer(relay.shutdown)

    program, env = build.dir / "tests/whole_api", {"LD_PRELOAD": library}
    assert re.findall(r"/\S*libregfast\S*", run(program, env=env | {"LD_TRACE_LOADED_OBJECTS": 1}).stdout) == [
        str(library)
    ]
    run(program, f"{cluster.ip}:{relay.server_address[1]}", registry.gossip, f"{cluster.ip}:0", env=env)
    assert relay.extended == {MEMBERS, WATCH}
