# SPDX-License-Identifier: MIT
"""libregfast does not hang or crash the program that links it, and leaves it its descriptors."""

import subprocess
import sys

import pytest
from harness import TOP, run, until
from harness.names import NAME, name_servers

# The allocator locks itself during a fork. The program forks while the library's thread is about to allocate.
OWN_ALLOCATOR = """
#define _GNU_SOURCE
#include <pthread.h>
#include <regfast.h>
#include <unistd.h>

void *__libc_malloc(size_t size);
static pthread_mutex_t heap = PTHREAD_MUTEX_INITIALIZER;
static _Atomic int is_allocating, is_forking;

static void lock_heap(void) { pthread_mutex_lock(&heap); }
static void unlock_heap(void) { pthread_mutex_unlock(&heap); }
static void note_fork(void) { is_forking = 1; }

void *malloc(size_t size)
{
    if (gettid() != getpid() && !is_allocating) {
        is_allocating = 1;
        while (!is_forking) usleep(1000);
        usleep(100000);
    }
    lock_heap();
    void *block = __libc_malloc(size);
    unlock_heap();
    return block;
}

int main(int argc, char **argv)
{
    struct regfast_options options = {.size = sizeof(options), .background = 1, .call_timeout_ms = 50000};
    struct regfast_client *client;
    struct regfast_watch *watch;
    pthread_atfork(lock_heap, unlock_heap, unlock_heap);
    if (regfast_open(argv[1], &options, &client, NULL, 0) < 0) return 1;
    if (regfast_watch(client, "web", &watch, NULL, 0) < 0) return 1;
    pthread_atfork(note_fork, NULL, NULL);
    while (!is_allocating) usleep(1000);
    _exit(fork() < 0);
}
"""

UNLOAD = """
import _ctypes, ctypes, os, struct, sys, time
library, client = ctypes.CDLL(sys.argv[1]), ctypes.c_void_p()
options = struct.pack("NII240x", 256, 0, 10)  # calls time out after 10 ms
assert library.regfast_open(sys.argv[2].encode(), options, ctypes.byref(client), None, 0) == 0
assert library.regfast_ping(client, None, None, 0) < 0
library.regfast_close(client)
_ctypes.dlclose(library._handle)
while len(os.listdir("/proc/self/task")) > 1:
    time.sleep(0.05)
"""


@pytest.fixture
def program(build):
    return build.dir / "tests/host_process"


@pytest.fixture
def library(build):
    return build.dir / "client/libregfast.so"


@pytest.mark.threads
def test_silent_dns_uses_up_no_descriptors(cluster, program):
    host = cluster.host()
    name_servers(cluster, host, "silence")
    assert "check the DNS servers, raise the timeout" in host.run(program, "time-out", NAME).stdout


@pytest.mark.unsanitized  # ThreadSanitizer allows no thread in the child of a process with threads
def test_a_child_does_not_share_the_lookup_of_its_parent(cluster, program):
    host = cluster.host()
    [dns] = name_servers(cluster, host, "silence")
    registry = cluster.registry(host=host)
    process = cluster.start(program, "fork", f"{NAME}:{registry.port}", host=host, stdin=subprocess.PIPE)
    with process.popen.stdin:
        until(lambda: dns.ports, "the parent has sent its query")
        dns.answer = host.ip
    until(lambda: len(dns.ports) > 1, "the child has sent its query")
    assert dns.ports[1] != dns.ports[0]
    assert process.wait() == 0


@pytest.mark.unsanitized
def test_a_fork_does_not_hang_in_the_allocator_of_the_program(cluster, library):
    path = cluster.dir / "own_allocator"
    flags = f"-I{TOP}/client/c", f"-L{library.parent}", f"-Wl,-rpath,{library.parent}", "-lregfast", "-pthread"
    run("cc", "-o", path, "-xc", "-", *flags, input=OWN_ALLOCATOR)
    run(path, cluster.registry().addr)


@pytest.mark.unsanitized
def test_a_lookup_may_outlast_dlclose(cluster, library):
    host = cluster.host()
    name_servers(cluster, host, "silence", timeout=1, attempts=1)
    host.run(sys.executable, "-c", UNLOAD, library, NAME)


def run_member(cluster, program, scenario, protocol):
    secure = cluster.secure()
    registry = cluster.registry(*secure.options)
    arguments = [registry.addr] if protocol == "tls" else [registry.gossip, secure.keyring]
    run(program, scenario, *arguments, env=secure.variables() if protocol == "tls" else {})
    return registry


@pytest.mark.threads
@pytest.mark.extended  # a registry must confirm in time
@pytest.mark.parametrize("protocol", ["tls", "gossip"])
def test_a_member_leaves_in_an_exit_handler(cluster, program, protocol):
    run_member(cluster, program, "exit", protocol).await_state("web", "a", "left")


@pytest.mark.threads
@pytest.mark.extended
@pytest.mark.parametrize("protocol", ["tls", "gossip"])
def test_leaving_fails_after_the_cleanup_of_openssl(cluster, program, protocol):
    run_member(cluster, program, "cleanup", protocol)
