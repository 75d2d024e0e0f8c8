# SPDX-License-Identifier: MIT
"""service.py PORT [HABIT]... - a small HTTP service with bad habits, for test_run.py.

Each of its processes prints "pid N". SIGUSR1 switches between status 200 and 503. SIGTERM and SIGINT end it with code 7.
SIGHUP upgrades it in place: it starts a successor, and exits with 0. SIGWINCH ends it with code 0.
"""

import os
import signal
import socket
import sys
import time

habits = sys.argv[2:]
status = 200


def say(text):
    os.write(1, f"{text}\n".encode())


def switch(*_):
    global status
    status = 503 if status == 200 else 200


def end(*_):
    say("asked to end")
    if "saves" in habits:
        time.sleep(6)
        say("saved")
    if "stubborn" not in habits:
        os._exit(7)


def upgrade(*_):
    if os.fork():
        os._exit(0)
    say(f"pid {os.getpid()}")


signal.signal(signal.SIGHUP, upgrade)
signal.signal(signal.SIGWINCH, lambda *_: os._exit(0))
signal.signal(signal.SIGUSR1, switch)
signal.signal(signal.SIGTERM, end)
signal.signal(signal.SIGINT, end)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR2])
if "daemon" in habits:
    if os.fork():
        os._exit(0)
    os.setsid()
say(f"pid {os.getpid()}")
if "late" in habits:
    signal.sigwait([signal.SIGUSR2])
if "reads" in habits:
    say("read " + input())
if "activated" in habits:
    assert [os.environ[name] for name in ("LISTEN_PID", "WATCHDOG_PID")] == [str(os.getpid())] * 2
    assert (os.environ["LISTEN_FDS"], os.environ["LISTEN_FDNAMES"]) == ("1", "http")
    listener = socket.socket(fileno=3)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notifier:
        notifier.connect(os.environ["NOTIFY_SOCKET"].replace("@", "\0"))
        socket.send_fds(notifier, [f"MAINPID={os.getpid()}\nFDSTORE=1\nREADY=1".encode()], [3])
else:
    listener = socket.create_server(("" if "public" in habits else "127.0.0.1", int(sys.argv[1])), reuse_port=True)
listener.settimeout(0.5)  # Python misses a signal that comes just before a call waits
if "forks" in habits and os.fork() == 0:
    if os.fork() == 0:
        os.setsid()
        habits.append("stubborn")
    say(f"pid {os.getpid()}")
while True:
    try:
        with listener.accept()[0] as connection:
            if connection.recv(4096):
                connection.sendall(b"HTTP/1.0 %d X\r\n\r\n" % status)
    except OSError:
        pass
