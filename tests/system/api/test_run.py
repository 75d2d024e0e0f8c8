# SPDX-License-Identifier: MIT
"""regfast run and regfast register -check, with real services. The times are printed, not asserted."""
import http.client
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

import cluster
import scenes
from cluster import until

REGFAST = cluster.BUILD / "bin/regfast"
INTERVAL_MS = os.environ.get("CHECK_INTERVAL_MS", "500")
FOR_EVER = "3600000"
KEYS = [f"key-{i}" for i in range(100)]


def reserve_port(cleanup):
    """A port that refuses connections, and that only a listener with SO_REUSEPORT can take."""
    return scenes.reserve_port(cleanup, "", socket.SO_REUSEPORT)


def process_state(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0]
    except OSError:
        return "gone"


def children(pid):
    return [int(child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


class Run(cluster.Process):
    def says(self, text):
        until(lambda: text in self.log() or self.process.poll() is not None, f"the command says {text!r}")
        assert text in self.log(), self.log()

    def pids(self, count=1):
        until(lambda: self.log().count("pid ") >= count, f"{count} processes have started")
        return [int(pid) for pid in re.findall(r"pid (\d+)", self.log())]

    def code(self):
        return self.process.wait(30)


class Services(unittest.TestCase):
    """Each case has its own registry. The member under test is `it`."""

    def setUp(self):
        self.registry = cluster.Registry(self.addCleanup)
        self.addCleanup(self.registry.kill)  # it would try to say goodbye to killed members
        self.port = reserve_port(self.addCleanup)
        self.url = f"http://:{self.port}/health"

    def tearDown(self):
        self.assertIsNone(self.registry.process.poll(), self.registry.log())

    def service(self, *habits):
        return [sys.executable, "-S", Path(__file__).with_name("service.py"), str(self.port), *habits]

    def start(self, program, *options, before=()):
        return Run(self.addCleanup, *before, REGFAST, "run", "-group", "web", "-id", "it", "-port", str(self.port),
                   "-bind", "127.0.0.1:0", "-registries", self.registry.addr, "-check-interval", INTERVAL_MS,
                   "-drain", "0", "-grace", FOR_EVER, *options, "--", *program)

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
        lines = subprocess.check_output([REGFAST, "-s", (registry or self.registry).addr, "match", "web", *KEYS], text=True)
        return [line.split("\t")[1] for line in lines.splitlines()]

    def what_if(self, *change):
        return subprocess.check_output([REGFAST, "-s", self.registry.addr, "what-if", "web", *change], text=True)

    def loses_keys(self, pid, number, *states):
        start = time.monotonic()
        os.kill(pid, number)
        self.becomes(*states)
        print(f"[no keys {time.monotonic() - start:.2f} s after {number.name}] ", end="", file=sys.stderr)
        self.assertEqual(set(self.owners()), {"other"})

    def assert_gone(self, pids):
        self.assertEqual({process_state(pid) for pid in pids}, {"gone"})

    def test_a_service_that_hangs_or_reports_errors_has_no_keys_until_it_is_well(self):
        self.other()
        run = self.joined(self.service("public"), "-check", self.url)
        before = until(lambda: "it" in (owners := self.owners()) and owners, "it has keys")
        for pid, harm, cure, reason in ((run.pids()[0], signal.SIGSTOP, signal.SIGCONT, "no answer within"),
                                        (run.process.pid, signal.SIGUSR1, signal.SIGUSR1, "status 503")):
            self.loses_keys(pid, harm, "sick")
            run.says("sick after 3 failed checks: " + reason)
            os.kill(pid, cure)
            until(lambda: self.registry.states("web")["it"] == "alive" and self.owners() == before, "it has its keys back")

    def test_the_key_may_come_from_a_variable_that_the_service_does_not_get(self):
        key = "MDEyMzQ1Njc4OWFiY2RlZg=="
        self.registry = cluster.Registry(self.addCleanup, "-encrypt", key)
        self.addCleanup(self.registry.kill)
        run = self.joined(self.service(), before=("env", "REGFAST_ENCRYPT=" + key))
        self.assertNotIn(key.encode(), Path(f"/proc/{run.pids()[0]}/environ").read_bytes())

    def test_a_service_that_crashes_leaves_without_a_check(self):
        self.other()
        run = self.joined(self.service(), "-check-interval", FOR_EVER, "-drain", FOR_EVER)
        self.loses_keys(run.pids()[0], signal.SIGKILL, "draining", "left")
        self.assertEqual(run.code(), 137)
        self.becomes("left")

    def test_a_service_that_ignores_sigterm_drains_first_and_is_killed(self):
        self.other()
        run = self.joined(self.service("stubborn"), "-drain", FOR_EVER)
        self.loses_keys(run.process.pid, signal.SIGTERM, "draining")
        for next_step in ("asked to end", "killing the program"):
            time.sleep(0.2)  # two signals at once are one request
            self.assertNotIn(next_step, run.log())
            run.process.terminate()
            run.says(next_step)
        self.assertEqual(run.code(), 137)
        self.assert_gone(run.pids())

    def test_workers_that_still_answer_end_with_their_crashed_parent(self):
        self.other()
        run = self.joined(self.service("forks"), "-grace", "300")
        self.loses_keys(run.pids(3)[0], signal.SIGKILL, "draining", "left")
        self.assertEqual(run.code(), 137)
        self.assertIn("killing what the program has left behind", run.log())
        self.assert_gone(run.pids())

    def test_a_daemon_is_followed_and_gets_signals(self):
        self.other()
        run = self.joined(self.service("daemon"), "-check", self.url)
        self.loses_keys(run.process.pid, signal.SIGUSR1, "sick")
        run.process.terminate()
        self.assertEqual(run.code(), 7)
        self.assert_gone(run.pids())

    def test_no_process_outlives_a_killed_command(self):
        run = self.start(self.service("daemon", "forks", "stubborn"))
        pids = run.pids(3)
        run.kill()
        until(lambda: all(process_state(pid) == "gone" for pid in pids), "all have ended")

    def test_it_joins_only_when_the_port_answers_and_the_registry_is_there(self):
        run = self.start(self.service("late"))
        run.pids()
        run.says("waiting for the program to answer at")
        self.assertEqual(self.registry.states("web"), {})
        self.registry.kill()
        run.process.send_signal(signal.SIGUSR2)
        run.says("still trying")
        self.registry = cluster.Registry(self.addCleanup, port=self.registry.port)
        self.addCleanup(self.registry.kill)
        self.becomes("alive")
        self.assertEqual(self.registry.get("/v1/groups/web")["members"][0]["addr"], f"127.0.0.1:{self.port}")

    def test_a_program_is_started_again_later_and_later(self):
        run = self.joined(self.service(), "-restart")
        for life, pause in ((1, 1), (2, 2)):
            start = time.monotonic()
            os.kill(run.pids(life)[-1], signal.SIGTERM)
            run.says(f"starting it again in {pause} s")
            run.pids(life + 1)
            self.assertGreaterEqual(time.monotonic() - start, pause)
        self.becomes("alive")
        run.process.terminate()
        self.assertEqual((run.code(), len(run.pids())), (7, 3))

    def test_exit_codes_and_mistakes(self):
        for program, options, code, text in (
                (["true"], [], 0, "has ended with exit code 0"),
                (["sh", "-c", "sleep 600 & exit 42"], [], 42, "exit code 42"),
                (["/no/such"], ["-restart"], 127, "cannot start '/no/such': No such file"),
                (["/bin/sleep 1"], [], 127, "no quotes around the whole command"),
                ([], ["sleep", "-x"], 2, "unknown option '-x'; write -- before the program"),
                (["/"], [], 126, "Permission denied"),
                (["true"], ["-port", str(self.registry.port)], 125, f"already answers at {self.registry.addr}"),
                (self.service(), ["-encrypt", "x", "-restart"], 125, "encrypt"),
                (["true"], ["-check", "ftp://a/"], 2, "expected tcp or http[s]://"),
                ([], ["true"], 2, "write -- before the program 'true'")):
            with self.subTest(text):
                run = self.start(program, *options)
                self.assertEqual(run.code(), code, run.log())
                self.assertIn(text, run.log())

    def test_a_program_that_is_there_and_not_found(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "my-service").write_text("#!/no/such\n")
        (folder / "my-service").chmod(0o755)
        for program, text in (("my-service", "write ./ before"), ("./my-service", "its interpreter is missing")):
            self.start([program], before=("env", "-C", folder, "PATH=/usr/bin")).says(text)

    def test_a_path_as_check_is_a_command_that_is_not_found(self):
        for interval in ("200", "1000", "5000"):  # on a busy machine the shell may be too slow
            run = Run(self.addCleanup, REGFAST, "register", "-group", "web", "-id", interval, "-addr", "10.0.0.2:80",
                      "-bind", "127.0.0.1:0", "-registries", self.registry.addr, "-check", "/health", "-check-interval", interval)
            run.says("sick after 3 failed checks")
            if "no end within" not in until(lambda: re.search(r"failed checks: .*\n", run.log()), "the line is whole")[0]:
                break
        self.assertIn("command not found; -check takes", run.log())

    def test_on_a_terminal_the_program_reads_and_ctrl_c_drains_first(self):
        keyboard, terminal = os.openpty()
        self.addCleanup(os.close, terminal)
        with open(keyboard, "wb", buffering=0) as keys:
            keys.write(b"hello\n")
            run = self.joined(self.service("reads"), "-drain", FOR_EVER,
                              before=["sh", "-c", 'exec setsid -c "$@" <>"$0"', os.ttyname(terminal)])
            self.assertIn("read hello", run.log())
            keys.write(b"\x1a")
            until(lambda: process_state(run.pids()[0]) == process_state(run.process.pid) == "T", "Ctrl-Z stops both")
            run.process.send_signal(signal.SIGCONT)
            until(lambda: process_state(run.pids()[0]) != "T", "the program goes on")
            keys.write(b"\x03")
            self.becomes("draining")
            time.sleep(0.2)  # two signals at once are one request
            self.assertNotIn("asked to end", run.log())
        self.assertEqual(run.code(), 7)  # closing the terminal is a further request

    def test_as_process_1_it_reaps_orphans_and_obeys_sigterm(self):
        container = ["unshare", "--map-root-user", "--pid", "--mount-proc", "--kill-child"]
        if subprocess.run([*container, "true"], check=False).returncode != 0:
            self.skipTest("no namespaces")
        run = self.joined(self.service(), before=container)
        [init] = children(run.process.pid)
        subprocess.run(["nsenter", "-t", str(init), "-U", "-p", "--preserve-credentials", "sh", "-c", "sleep 600 &"], check=True)
        _, orphan = children(init)
        os.kill(orphan, signal.SIGKILL)
        until(lambda: process_state(orphan) == "gone", "the orphan is reaped")
        os.kill(init, signal.SIGTERM)
        self.assertEqual(run.code(), 7)
        self.becomes("left")

    def test_if_all_are_sick_all_keep_their_keys_also_at_a_new_registry(self):
        script = Path(self.enterContext(tempfile.TemporaryDirectory())) / "check"
        script.write_text("true")
        other = self.other("-check", f". {script}", "-check-interval", "1000")  # a shell starts slowly under load
        Run(self.addCleanup, REGFAST, "register", "-group", "web", "-id", "it", "-addr", f"localhost:{self.port}",
            "-bind", "127.0.0.1:0", "-registries", self.registry.addr, "-check", "tcp", "-check-interval", INTERVAL_MS)
        self.becomes("sick")
        watch = Run(self.addCleanup, REGFAST, "-s", self.registry.addr, "watch", "web")
        watch.says("sick")
        self.assertRegex(self.what_if("-remove", "other"), r"other +it +100.0 %")

        script.write_text(f"sleep 600 & echo $! >>{script}.pids; wait")
        self.becomes("all-sick")
        until(lambda: "no end within" in other.log(), "the reason is told")
        until(lambda: watch.log().count("all-sick") >= 2, "the copy of a client follows")
        new = cluster.Registry(self.addCleanup, "-registries", self.registry.gossip, name="registry-2")
        self.addCleanup(new.kill)
        until(lambda: new.states("web") == {"it": "all-sick", "other": "all-sick"}, "the new registry agrees")
        self.assertEqual(set(self.owners()), {"it", "other"})
        self.assertEqual(self.owners(new), self.owners())
        self.assertIn("100.0 % of the keys", self.what_if("-add", "healthy"))
        self.assertEqual(new.get("/v1/groups")["groups"][-1]["sick"], 2)
        metrics = http.client.HTTPConnection(new.addr, timeout=30)
        self.addCleanup(metrics.close)
        metrics.request("GET", "/metrics")
        self.assertIn(b'regfast_group_members{group="web",state="all-sick"} 2', metrics.getresponse().read())
        until(lambda: all("group_all_sick group='web'" in one.log() for one in (new, self.registry)), "both logs say so")

        script.write_text("true")
        self.becomes("sick")
        self.assert_gone(Path(f"{script}.pids").read_text().split())


cluster.main()
