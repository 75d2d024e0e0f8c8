# SPDX-License-Identifier: MIT
"""The gRPC clients that take a list of registries, and their return to a registry that has restarted."""

from harness import run, until

WITH_LIST = "grpc-go", "grpcio", "grpc-js"


def sockets(*condition):
    return run("ss", "-Htnp", *condition).stdout


def wait_for_return(registry, channels):
    """A client waits a second or more before it tries an address again. An operator gives it that time."""

    def have_returned():
        table = sockets("state", "established", "dst", registry.addr)
        return all(f"pid={channel.process.pid}," in table for channel in channels)

    until(have_returned, "the clients connect again")
