# SPDX-License-Identifier: MIT
"""regfast run and regfast register -check, with real services. The times are printed, not asserted."""

import os
import re
import signal
import socket
import struct
import subprocess
import sys
import time
from pathlib import Path

import pytest
from harness import Process, override, until

INTERVAL = os.environ.get("CHECK_INTERVAL", "500ms")
FOR_EVER = "1h"
KEYS = [f"key-{i}" for i in range(100)]


def process_state(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0]
    except OSError:
        return "gone"


def children(pid):
    return [int(child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


class Run(Process):
    """Started with both outputs in one file."""

    def says(self, text):
        self.wait_for(re.escape(text))

    def pids(self, count=1):
        until(lambda: self.output().count("pid ") >= count, f"{count} processes have started")
        return [int(pid) for pid in re.findall(r"pid (\d+)", self.output())]


class TestServices:
    """Each case has its own registry. The member under test is `it`."""

    @pytest.fixture(autouse=True)
    def start_up(self, cluster):
        self.cluster = cluster
        self.registry = self.cluster.registry("-allow-leases")
        self.port = cluster.reserve_port(reuse=socket.SO_REUSEPORT)  # it refuses until the service listens
        self.url = f"http://:{self.port}/health"
        yield
        assert self.registry.running()

    def regfast(self, *arguments, before=(), **more):
        return self.cluster.start(
            *before,
            self.cluster.build.regfast,
            *arguments,
            kind=Run,
            stderr=subprocess.STDOUT,
            start_new_session=not before,
            **more,
        )  # setsid would fork

    def service(self, *habits):
        return [sys.executable, "-S", Path(__file__).with_name("service.py"), str(self.port), *habits]

    def start(self, program, *options, grace=FOR_EVER, **more):
        defaults = (
            "-group",
            "web",
            "-id",
            "it",
            "-port",
            self.port,
            "-bind",
            "127.0.0.1:0",
            "-registries",
            self.registry.addr,
            "-check-interval",
            INTERVAL,
            "-drain",
            "0",
            *(("-grace", grace) if grace else ()),
        )
        return self.regfast("run", *override(defaults, options), "--", *program, **more)

    def joined(self, program, *options, **more):
        run = self.start(program, *options, **more)
        run.says("joined group")
        self.becomes("alive")
        return run

    def other(self, *options):
        return self.registry.service("web", "other", "10.0.0.2:80", *options)

    def becomes(self, *states):
        until(lambda: self.registry.states("web").get("it") in states, f"it is {states}")

    def owners(self, registry=None):
        lines = (registry or self.registry).regfast("match", "web", *KEYS).stdout
        return [line.split("\t")[1] for line in lines.splitlines()]

    def what_if(self, *change):
        return self.registry.regfast("what-if", "web", *change).stdout

    def loses_keys(self, pid, number, *states):
        start = time.monotonic()
        os.kill(pid, number)
        self.becomes(*states)
        print(f"[no keys {time.monotonic() - start:.2f} s after {number.name}] ", end="", file=sys.stderr)
        assert set(self.owners()) == {"other"}

    def assert_gone(self, pids):
        assert {process_state(pid) for pid in pids} == {"gone"}

    @pytest.mark.realtime
    def test_a_service_that_hangs_or_reports_errors_has_no_keys_until_it_is_well(self):
        self.other()
        run = self.joined(self.service("public"), "-check", self.url, "-check-timeout", "1s")
        before = until(lambda: "it" in (owners := self.owners()) and owners, "it has keys")
        for pid, harm, cure, reason in (
            (run.pids()[0], signal.SIGSTOP, signal.SIGCONT, "no response within"),
            (run.pid, signal.SIGUSR1, signal.SIGUSR1, "status 503"),
        ):
            self.loses_keys(pid, harm, "unhealthy")
            run.says("unhealthy after 3 failed checks: " + reason)
            os.kill(pid, cure)
            until(
                lambda: self.registry.states("web")["it"] == "alive" and self.owners() == before, "it has its keys back"
            )

    @pytest.mark.parametrize("way", [(), ("-lease",)], ids=["gossip", "lease"])
    def test_every_registry_tells_a_crash_from_a_stop(self, way):
        """The workers keep the port open, so no registry could find out by itself."""
        self.other()
        second = self.cluster.registry(join=self.registry)
        for number, code, state, reason in (
            (signal.SIGKILL, 137, "failed", "crashed"),
            (signal.SIGWINCH, 0, "left", "stopped"),
        ):
            run = self.joined(self.service("forks"), *way, "-check-interval", FOR_EVER)
            second.await_state("web", "it", "alive")
            pids = run.pids(3)
            for pid in pids[1:] if code == 0 else ():
                os.kill(pid, signal.SIGKILL)
                until(lambda: process_state(pid) in ("Z", "gone"), "the worker has ended")
            os.kill(pids[0], number)
            for registry in self.registry, second:
                registry.await_state("web", "it", state)
                assert registry.members("web")["it"]["reason"] == reason
            until(lambda: run.terminate() or not run.running(), "the command ends")  # skips the wait for the workers
            assert run.wait() == code
            assert self.registry.states("web")["it"] == state

    @pytest.mark.parametrize(
        "given, sent", [("SIGWINCH", signal.SIGWINCH), ("winch", signal.SIGTERM), ("28", signal.SIGWINCH)]
    )
    def test_a_stop_signal_drains_and_ends_despite_restart(self, given, sent):
        self.other()
        run = self.joined(self.service(), "-stop-signal", given, "-restart", "-drain", FOR_EVER)
        self.loses_keys(run.pid, sent, "draining")
        assert process_state(run.pids()[0]) not in ("Z", "gone")
        time.sleep(0.2)  # two signals at once are one request
        run.send_signal(sent)
        assert (run.wait(), len(run.pids())) == (0, 1)
        self.becomes("left")

    def test_upgrades_in_place_move_no_key_and_the_successor_can_crash(self):
        self.other()
        run = self.joined(self.service(), "-restart")
        before = self.registry.members("web")["it"]
        for count in 1, 2:
            run.send_signal(signal.SIGHUP)
            until(lambda: process_state(run.pids(count + 1)[-2]) == "gone", "the predecessor has ended")
        assert self.registry.members("web")["it"] == before and "terminated" not in run.output()
        os.kill(run.pids()[-1], signal.SIGKILL)
        run.says("terminated with signal 9")
        run.pids(4)
        self.becomes("alive")

    def test_a_helper_that_outlives_a_clean_exit_is_no_successor(self):
        run = self.joined(["sh", "-c", 'sleep 600 & exec "$@"', "sh", *self.service()])
        os.kill(run.pids()[0], signal.SIGWINCH)
        assert run.wait() == 0
        self.becomes("left")

    def test_sockets_and_notifications_of_systemd_pass_through(self):
        manager = self.cluster.enter(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        manager.bind("")
        manager.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        manager.settimeout(60)
        listener = self.cluster.enter(socket.create_server(("127.0.0.1", self.port), reuse_port=True))
        start = (
            f"exec 3<&0 </dev/null; export LISTEN_PID=$$ WATCHDOG_PID=$$ LISTEN_FDS=1 LISTEN_FDNAMES=http "
            f'NOTIFY_SOCKET=@{manager.getsockname()[1:].decode()}; exec "$@"'
        )
        check = 'test -z "$LISTEN_FDS$NOTIFY_SOCKET" && ! test -S /proc/self/fd/3'
        run = self.joined(
            self.service("activated"), "-restart", "-check", check, before=["sh", "-c", start, "sh"], stdin=listener
        )
        for life in 1, 2:
            text, control, _, _ = manager.recvmsg(100, 100)
            control = {kind: data for _, kind, data in control}
            assert text == b"FDSTORE=1\nREADY=1" and struct.unpack("3i", control[socket.SCM_CREDENTIALS])[0] == run.pid
            with socket.socket(fileno=struct.unpack("i", control[socket.SCM_RIGHTS])[0]) as stored:
                assert stored.getsockname() == listener.getsockname()
            with socket.create_connection(listener.getsockname(), 60) as client:
                client.sendall(b"GET / HTTP/1.0\r\n\r\n")
                assert client.recv(100).startswith(b"HTTP/1.0 200")
            os.kill(run.pids(life)[-1], signal.SIGKILL)

    def test_a_service_that_ignores_sigterm_drains_first_and_is_killed(self):
        self.other()
        run = self.joined(self.service("stubborn"), "-drain", FOR_EVER)
        self.loses_keys(run.pid, signal.SIGTERM, "draining")
        for next_step in ("asked to end", "killing the program"):
            time.sleep(0.2)  # two signals at once are one request
            assert next_step not in run.output()
            run.terminate()
            run.says(next_step)
        assert run.wait() == 137
        self.assert_gone(run.pids())

    @pytest.mark.parametrize("wrapper", [(), ("sh", "-c", '"$@"; exit', "sh")], ids=["plain", "wrapped"])
    def test_a_stop_lets_a_program_save_for_as_long_as_it_needs(self, wrapper):
        run = self.joined([*wrapper, *self.service("saves")], grace=None)
        run.terminate()
        assert run.wait() == (143 if wrapper else 7)
        assert "saved" in run.output() and "killing" not in run.output()

    def test_another_signal_ends_the_wait_for_a_program(self):
        run = self.joined(self.service("stubborn"), grace=None)
        run.terminate()
        run.says("waiting for the program to exit")
        run.terminate()
        assert run.wait() == 137

    def test_a_given_grace_limits_a_stop(self):
        run = self.joined(self.service("stubborn"), grace="300ms")
        run.terminate()
        assert run.wait() == 137

    def test_workers_that_outlive_a_crash_get_no_unlimited_time(self):
        run = self.joined(self.service("forks"), grace=None)
        os.kill(run.pids(3)[0], signal.SIGKILL)
        assert run.wait() == 137 and "killing the remaining processes" in run.output()

    def test_workers_that_still_answer_end_with_their_crashed_parent(self):
        self.other()
        run = self.joined(self.service("forks"), "-grace", "300ms")
        self.loses_keys(run.pids(3)[0], signal.SIGKILL, "failed")
        assert run.wait() == 137
        assert "killing the remaining processes of the program" in run.output()
        self.assert_gone(run.pids())

    @pytest.mark.realtime
    def test_a_daemon_is_followed_and_gets_signals(self):
        self.other()
        run = self.joined(self.service("daemon"), "-check", self.url)
        self.loses_keys(run.pid, signal.SIGUSR1, "unhealthy")
        run.terminate()
        assert run.wait() == 7
        self.assert_gone(run.pids())

    def test_no_process_outlives_a_killed_command(self):
        run = self.start(self.service("daemon", "forks", "stubborn"))
        pids = run.pids(3)
        run.kill()
        until(lambda: all(process_state(pid) == "gone" for pid in pids), "all have ended")

    def test_it_joins_only_when_the_port_answers_and_the_registry_is_there(self):
        run = self.start(self.service("late"))
        run.pids()
        run.says("waiting for the program to listen at")
        assert self.registry.states("web") == {}
        self.registry.kill()
        run.send_signal(signal.SIGUSR2)
        run.says("still trying")
        self.registry = self.registry.again()
        self.becomes("alive")
        assert self.registry.get("/v1/groups/web")["members"][0]["addr"] == f"127.0.0.1:{self.port}"

    def test_a_program_is_started_again_later_and_later(self):
        run = self.joined(self.service(), "-restart")
        for life, pause in ((1, 1), (2, 2)):
            start = time.monotonic()
            os.kill(run.pids(life)[-1], signal.SIGTERM)
            run.says(f"restarting it in {pause} s")
            run.pids(life + 1)
            assert time.monotonic() - start >= pause
        self.becomes("alive")
        run.terminate()
        assert (run.wait(), len(run.pids())) == (7, 3)

    def test_exit_codes_and_mistakes(self):
        for program, options, code, text in (
            (["true"], [], 0, "terminated with exit code 0"),
            (["sh", "-c", "sleep 600 & exit 42"], [], 42, "exit code 42"),
            (["/no/such"], ["-restart"], 127, "cannot start '/no/such': No such file"),
            (["/bin/sleep 1"], [], 127, "do not quote the entire command"),
            ([], ["sleep", "-x"], 2, "unknown option '-x'; write -- before the program"),
            (["/"], [], 126, "Permission denied"),
            (["true"], ["-port", str(self.registry.port)], 125, f"already listens at {self.registry.addr}"),
            (self.service(), [*self.cluster.keyring("x"), "-restart"], 125, "keyring file"),
            (["true"], ["-check", "ftp://a/"], 2, "expected tcp, http[s]://"),
            (["true"], ["-stop-signal", "KILL"], 2, "-stop-signal 'KILL': expected HUP"),
            (["true"], ["-check-fall", "0"], 2, "allowed 1..100"),
            ([], ["true"], 2, "write -- before the program 'true'"),
        ):
            run = self.start(program, *options)
            assert run.wait() == code, run.output()
            assert text in run.output()

    def test_a_program_that_is_there_and_not_found(self):
        directory = self.cluster.dir
        (directory / "my-service").write_text("#!/no/such\n")
        (directory / "my-service").chmod(0o755)
        for program, text in (("my-service", "write ./ before"), ("./my-service", "its interpreter is missing")):
            self.start([program], before=("env", "-C", directory, "PATH=/usr/bin")).says(text)

    def test_a_path_as_check_is_a_command_that_is_not_found(self):
        for interval in ("200ms", "1s", "5s"):  # on a busy machine the shell may be too slow
            run = self.regfast(
                "register",
                "-group",
                "web",
                "-id",
                interval,
                "-addr",
                "10.0.0.2:80",
                "-bind",
                "127.0.0.1:0",
                "-registries",
                self.registry.addr,
                "-check",
                "/health",
                "-check-interval",
                "100ms",
                "-check-timeout",
                interval,
            )
            run.says("unhealthy after 3 failed checks")
            if (
                "timed out after"
                not in until(lambda: re.search(r"failed checks: .*\n", run.output()), "the line is whole")[0]
            ):
                break
        assert "command not found; -check takes" in run.output()

    def test_on_a_terminal_the_program_reads_and_ctrl_c_drains_first(self):
        keyboard, terminal = os.openpty()
        self.cluster.defer(os.close, terminal)
        with open(keyboard, "wb", buffering=0) as keys:
            keys.write(b"hello\n")
            run = self.joined(
                self.service("reads"),
                "-drain",
                FOR_EVER,
                before=["sh", "-c", 'exec setsid -c "$@" <>"$0"', os.ttyname(terminal)],
            )
            assert "read hello" in run.output()
            keys.write(b"\x1a")
            until(lambda: process_state(run.pids()[0]) == process_state(run.pid) == "T", "Ctrl-Z stops both")
            run.send_signal(signal.SIGCONT)
            until(lambda: process_state(run.pids()[0]) != "T", "the program goes on")
            keys.write(b"\x03")
            self.becomes("draining")
            time.sleep(0.2)  # two signals at once are one request
            assert "asked to end" not in run.output()
        assert run.wait() == 7  # closing the terminal is a further request

    def test_as_process_1_it_reaps_orphans_and_obeys_sigterm(self):
        container = ["unshare", "--map-root-user", "--pid", "--mount-proc", "--kill-child"]
        if subprocess.run([*container, "true"], check=False).returncode != 0:
            pytest.skip("no namespaces")
        run = self.joined(self.service(), before=container)
        [init] = children(run.pid)
        subprocess.run(
            ["nsenter", "-t", str(init), "-U", "-p", "--preserve-credentials", "sh", "-c", "sleep 600 &"], check=True
        )
        _, orphan = children(init)
        os.kill(orphan, signal.SIGKILL)
        until(lambda: process_state(orphan) == "gone", "the orphan is reaped")
        os.kill(init, signal.SIGTERM)
        assert run.wait() == 7
        self.becomes("left")

    @pytest.mark.realtime
    def test_if_all_are_unhealthy_all_keep_their_keys_also_at_a_new_registry(self):
        script = self.cluster.dir / "check"
        script.write_text("true")
        other = self.other("-check", f". {script}", "-check-timeout", "1s")  # a shell starts slowly under load
        listener = socket.create_server(("127.0.0.1", self.port), reuse_port=True)
        self.regfast(
            "register",
            "-group",
            "web",
            "-id",
            "it",
            "-addr",
            f"localhost:{self.port}",
            "-bind",
            "127.0.0.1:0",
            "-registries",
            self.registry.addr,
            "-check",
            "tcp",
            "-check-interval",
            INTERVAL,
        )
        with listener:
            self.becomes("alive")
        self.becomes("unhealthy")
        watch = self.regfast("-s", self.registry.addr, "watch", "web")
        watch.says("unhealthy")
        assert re.search(r"other +it +100.0 %", self.what_if("-remove", "other"))

        script.write_text(f"sleep 600 & echo $! >>{script}.pids; wait")
        self.becomes("panic")
        until(lambda: "timed out after" in other.log(), "the reason is told")
        until(lambda: watch.output().count("unhealthy\tyes") >= 2, "the copy of a client follows")
        new = self.cluster.registry(join=self.registry)
        until(lambda: new.states("web") == {"it": "panic", "other": "panic"}, "the new registry agrees")
        assert set(self.owners()) == {"it", "other"}
        assert self.owners(new) == self.owners()
        assert "100.0 % of the keys" in self.what_if("-add", "healthy")
        assert new.get("/v1/groups")["groups"][-1].items() >= {"unhealthy": 2, "in_ring": 2, "panic": True}.items()
        assert '"panic":true' in new.regfast("groups", "-json").stdout.replace(" ", "")
        assert '"panic":true' in new.regfast("members", "web", "-json").stdout.replace(" ", "")
        assert b'regfast_group_unhealthy_members{group="web"} 2' in new.request("GET", "/metrics").body
        assert b'regfast_group_panic{group="web"} 1' in new.request("GET", "/metrics").body
        until(lambda: all("group_panic group='web'" in one.log() for one in (new, self.registry)), "both logs say so")

        script.write_text("true")
        self.becomes("unhealthy")
        self.assert_gone(Path(f"{script}.pids").read_text().split())
