# SPDX-License-Identifier: MIT
"""The page at / in a real browser. With RF_SCREENSHOTS=DIR it leaves pictures of all that it checks."""

import json
import os
from pathlib import Path

import pytest
from browser import Browser
from harness import need, until
from harness.lists import delete_all, fleet, put, write_all

pytestmark = [pytest.mark.full, pytest.mark.data_dirs]

FLAWS = Path(__file__).with_name("flaws.js").read_text(encoding="utf-8")


def regfast(registry, *arguments):
    """The rows that the command prints. It asks by the binary protocol."""
    return [line.split("\t") for line in registry.regfast(*arguments).stdout.splitlines()]


@pytest.fixture(scope="module")
def browser(module_cluster):
    need("chromium")
    return Browser(module_cluster.defer)


class TestPage:
    @pytest.fixture(autouse=True)
    def start_up(self, cluster, browser):
        self.cluster, self.browser = cluster, browser

    def open(self, registry):
        self.url = f"http://{registry.addr}/"
        self.browser.look(1400, "light")
        self.browser.open(self.url)
        self.see("#identity b", "registry-1")

    def see(self, selector, *texts):
        try:
            until(lambda: self.browser.texts(selector) == list(texts), selector)
        except TimeoutError:
            assert self.browser.texts(selector) == list(texts)

    def see_part(self, selector, part):
        until(lambda: part in " ".join(self.browser.texts(selector)), f"{selector} says '{part}'")

    def focused(self):
        return self.browser.evaluate("(({ id, tagName }) => id || tagName)(document.activeElement)")

    def tab_to(self, start):
        until(lambda: self.browser.press("Tab") or self.focused().startswith(start), f"Tab reaches {start}")

    def choose(self, start):
        self.tab_to(start)
        self.browser.press("Enter")

    def requests(self):
        return [event["request"]["url"] for event in self.browser.reported("Network.requestWillBeSent")]

    def check(self, scene):
        """All text is readable, no script has failed, and the page has asked only its registry."""
        backgrounds = set()
        for width in 360, 840, 1400:
            for scheme in "dark", "light":
                self.browser.look(width, scheme)
                if directory := os.environ.get("RF_SCREENSHOTS"):
                    self.browser.screenshot(f"{directory}/{scene}-{width}-{scheme}.png")
                assert self.browser.evaluate(FLAWS) == [], f"{scene}, {width} pixels, {scheme}"
                backgrounds.add(self.browser.evaluate("getComputedStyle(document.body).backgroundColor"))
        assert len(backgrounds) == 2
        assert self.browser.reported("Runtime.exceptionThrown") == []
        assert [log for log in self.browser.reported("Log.entryAdded") if log["entry"]["source"] == "security"] == []
        assert f"{self.url}v1/status" in self.requests()
        assert [url for url in self.requests() if not url.startswith((self.url, "data:"))] == []

    def test_a_source_shows_its_age_and_why_it_is_away(self):
        etcd = self.cluster.etcd()
        etcd.put("regfast/members/web/a", {"Addr": "10.0.0.1:80"})
        registry = self.cluster.registry("-etcd", etcd.urls)
        token = until(lambda: registry.get("/v1/groups/web").get("fencing_token"))
        self.open(registry)
        self.see("#groups b", "web", "registry-group")
        self.see_part("#sources", "etcd: current")
        self.choose("link:#group=web")
        self.see_part("#group-summary", f"fencing token {token}")
        etcd.kill()
        self.see_part("#sources", "etcd: stale")
        self.see_part("#warning", "No contact with etcd (")
        self.check("source")

    def test_zones_and_hot_keys(self):
        registry = self.cluster.registry("-allow-leases")
        for i, zone in enumerate(["eu-1"] * 6 + ["eu-2", ""]):
            registry.request(
                "PUT",
                f"/v1/groups/web/members/web-{i}",
                {"addr": "h:80", "ttl": 600, "meta": {"zone": zone}, "healthy": zone != "eu-2"},
            )
        self.open(registry)
        self.see("#zones b", "No zone", "eu-1", "eu-2")
        self.see_part("#zones", "web-0, web-1, web-2, web-3, …")
        regfast(registry, "match", "web", *["alice", "alice", "alice", "bob"] * 100)
        self.see_part("#hot li:first-child", "75.0%")
        self.see("#hot code", *(row[0] for row in regfast(registry, "hot", "web")))
        self.choose("key")
        self.browser.press(*"bob")
        self.see_part("#hot li:nth-child(2)", "your key")
        self.see_part("#answer", "A hot key")
        self.check("zones")
        assert self.browser.evaluate(
            "document.querySelector('#members li').getBoundingClientRect().bottom + scrollY < innerHeight"
        )

        lookups = registry.get("/v1/status")["lookups"]
        self.choose("simulate:web-0")
        self.see_part("#moved h3", "of 1000 sample keys would move")
        assert registry.get("/v1/status")["lookups"] - lookups < 10

    def test_problems_of_the_handover_have_a_cause_and_a_way_out(self):
        registry = self.cluster.registry("-allow-leases")
        for number in range(10):  # they would fill the first rows
            registry.write("PUT", f"/v1/groups/web/members/a{number}", {"addr": "h:80", "ttl": 600})
        self.open(registry)
        for status, problem, title, way_out, mark in (
            ("0.25", "oversized: <b>an entry</b>", "A move is stuck", "undrain", "stuck move"),
            ("empty", "lost: a1 has taken nothing", "Keys were lost", "restore", "keys lost"),
            ("joining", "denied: a1 has another secret", "Cannot receive keys", "stop this member", "cannot join"),
        ):
            lease = {"addr": "h:80", "ttl": 600, "meta": {"exclusive-handover": status, "exclusive-problem": problem}}
            registry.write("PUT", "/v1/groups/web/members/z", lease)
            self.see("#members .handover .failed", f"{title} · {problem}")
            self.see_part("#members .handover", way_out)
            self.see("#problems .badge", mark)
            self.see("#groups .failed", mark)
            (members,) = self.browser.texts("#members")
            assert members.count(problem) == 1 and "exclusive-" not in members
        registry.write(
            "PUT", "/v1/groups/web/members/z", lease | {"weight": 0, "healthy": False, "failure": "never_passed"}
        )
        self.see_part("#problems", "Cannot receive keys")
        self.see("#joining h3 .badge", "1 joining")
        assert "draining" not in self.browser.texts("#members")[0]
        self.check("handover")

    def test_a_group_whose_members_have_all_failed_stays_a_problem(self):
        registry = self.cluster.registry("-allow-leases")
        until(lambda: registry.request("PUT", "/v1/groups/web/members/a", {"addr": "h:80", "ttl": 600}).status == 200)
        self.open(registry)
        registry.request("DELETE", "/v1/groups/web/members/a?reason=crashed")
        self.see_part("#problems", "No member has keys")
        until(lambda: registry.request("GET", "/v1/groups/web").status == 404, "the group is removed", seconds=120)
        self.see_part("#problems", "All its members have failed")
        self.check("lost")

    def test_the_preview_counts_keys_that_move_between_other_members(self):
        registry = self.cluster.registry()
        services = [registry.service("web", f"web-{i}", f"10.0.0.{i}:80", "-placement", "ring_hash") for i in range(3)]
        self.open(registry)
        self.see("#groups b", "web", "registry-group")
        self.choose("link:#group=web")
        self.see_part("#group-summary", "placement ring_hash")
        self.choose("simulate:web-0")
        self.see_part("#preview-summary", "may also move keys between the other members")
        foretold = self.browser.texts("#moved h3")
        keys = [f"user-{i + 1}" for i in range(1000)]
        before = regfast(registry, "match", "web", *keys)
        services[0].terminate()
        until(lambda: registry.states("web")["web-0"] in ("left", "failed"), "web-0 is gone")
        givers = [old[1] for old, new in zip(before, regfast(registry, "match", "web", *keys)) if old != new]
        assert len(set(givers)) == 3
        assert foretold == [f"{len(givers)} of 1000 sample keys would move"]

    def test_keys_move_as_the_preview_says_when_a_service_is_killed(self):
        registry = self.cluster.registry()
        self.cluster.registry(join=registry)
        registry.service("db", "db-1", "10.0.1.1:5432")
        services = {f"web-{i}": registry.service("web", f"web-{i}", f"10.0.0.{i}:80") for i in (1, 2, 3)}
        self.open(registry)
        self.see("#groups b", "db", "web", "registry-group")
        self.see_part("#changes", "web-3 joined in web")
        self.see("#agreement", "all 2 agree")

        self.choose("link:#group=web")
        self.see("#alive b", *services)
        self.browser.press("/", *"alice")
        explained = registry.get("/v1/explain/web/alice")
        owner, heir = regfast(registry, "match", "web", "alice")[0][1], explained["next"]["id"]
        self.see("#answer b", owner, heir, f"{explained['position']:.1%}")
        assert explained["position"] == pytest.approx(
            self.browser.evaluate("""
            (({ cx, cy }) => (Math.atan2(cx.baseVal.value, -cy.baseVal.value) / 2 / Math.PI + 1) % 1)
            (document.querySelector(".pin"))"""),
            abs=5e-4,
        )
        assert len(self.browser.texts("#ring .sample")) == 180
        self.see(
            "#ring .share",
            *(f"{m['id']}: {m['share']:.1%}" for m in registry.get("/v1/groups/web?shares=true")["members"]),
        )
        self.check("key")

        sample = regfast(registry, "match", "web", *(f"user-{i + 1}" for i in range(1000)))
        moving = [key for key, member, _ in sample if member == owner]
        self.choose(f"simulate:{owner}")
        self.see("#moved h3", f"{len(moving)} of 1000 sample keys would move")
        self.see("#preview-summary b", f"{explained['owner']['share']:.1%}")
        assert self.focused() == f"simulate:{owner}"
        foretold = self.browser.texts("#moved li:has(div)")
        self.check("preview")
        self.choose("SUMMARY")
        self.browser.press("Tab", *"alice")
        self.see("#moved :is(h3, li)", "1 of your 1 key would move", f"alice to {heir}")
        self.browser.press("Escape")
        self.see("#preview")
        assert self.focused() == f"simulate:{owner}"
        assert registry.states("web")[owner] == "alive"

        services.pop(owner).kill()
        self.see("#failed b", owner)
        self.see("#alive b", *services)
        self.see("#owner", heir)
        self.see_part("#changes", f"{owner} crashed in web")
        assert foretold == [f"{key} to {member}" for key, member, _ in regfast(registry, "match", "web", *moving[:8])]
        self.check("killed")

    def test_an_unhealthy_member_has_keys_only_without_a_healthy_one(self):
        registry = self.cluster.registry()
        registry.failing_service("web", "web-1")
        self.open(registry)
        self.see("#panic b", "web-1")
        self.see("#ring .share", "web-1: 100.0%")
        self.see_part("#groups", "1 unhealthy")
        self.see_part("#problems", "web panic mode")
        self.check("panic")
        registry.service("web", "web-2", "10.0.0.2:80")
        self.see("#unhealthy b", "web-1")
        self.see("#ring .share", "web-2: 100.0%")
        self.see_part("#changes", "web-1 is unhealthy in web")
        self.choose("simulate:web-2")
        self.see_part("#preview", "unhealthy members would get")

    def test_an_empty_registry_that_stops_and_starts_again(self):
        registry = self.cluster.registry()
        self.open(registry)
        self.see_part("#welcome", f"-registries {registry.gossip}")
        self.see("#agreement", "only one")
        self.see("#rate .large", "0")
        self.check("empty")
        regfast(registry, "match", "registry-group", *map(str, range(1000)))
        until(lambda: "peak 0" not in self.browser.texts("#rate p"), "the lookups are shown")
        self.see_part("#latency .large", "s")

        registry.stop()
        self.see("#cluster_state", "no answer")
        self.see("#agreement", "unknown")
        self.check("stopped")
        registry = self.cluster.registry("-registries", "127.0.0.1:1", "-addr", registry.addr, name=registry.id)
        self.see("#cluster_state", "unavailable")
        self.see("#welcome")
        registry.service("web", "web-1", "10.0.0.1:80")
        self.see("#alive b", "web-1")
        self.choose("simulate:web-1")
        self.see_part("#preview", "No key would have an owner")
        self.check("alone")

    def test_long_and_hostile_names_are_only_text(self):
        group = "<img src=//example.invalid/x>?#%2F&+".ljust(200, "W")
        names = ["\"'></script><script>alert(1)</script>&x=+", "W" * 128, "__proto__", "\u202eevil-\u05d0\u05d1"]
        registry = self.cluster.registry()
        other = self.cluster.registry("-registries", registry.gossip, "-placement", "crc32", name="R" * 128)
        for name in names:
            self.cluster.serf(
                name, "-tag", f"group={group}", "-tag", f"addr=<img>{'m' * 200}", "-retry-join", registry.gossip
            )
        self.open(registry)
        until(lambda: sorted(self.browser.texts("#alive b")) == names, "all are listed")
        self.see("#agreement", "they differ")
        self.choose("link:#group=%3Cimg")
        self.see("#group-name", group)
        self.browser.press("/", *"..")
        self.see_part("#answer", "A browser cannot ask")
        self.browser.press(*"/<b>?é#%")
        self.see_part("#answer", registry.get("/v1/explain/registry-group/..%2F%3Cb%3E%3F%C3%A9%23%25")["hash"])
        self.choose(f"simulate:{names[0]}")
        until(lambda: sorted(self.browser.texts("#heirs bdi")) == names[1:], "the others get the keys")
        assert self.browser.evaluate("document.querySelectorAll('img, script').length") == 1
        self.check("hostile")
        other.kill()
        self.see("#agreement", "1 of 2 answered")
        self.browser.evaluate("location.hash = 'group=wbe'")
        self.see_part("#members", "no group 'wbe'")
        self.check("unknown")

    def click(self, selector):
        until(lambda: self.browser.texts(selector), f"{selector} is shown")
        self.browser.evaluate(f"document.querySelector({json.dumps(selector)}).click()")

    def fill(self, field, text):
        self.browser.evaluate(f"""(field => {{
            field.value = {json.dumps(text)};
            field.dispatchEvent(new Event("input", {{ bubbles: true }}));
        }})(document.getElementById("{field}"))""")

    def test_a_thousand_members(self):
        registry = self.cluster.registry("-allow-leases")
        unhealthy = fleet(registry)
        self.open(registry)
        self.see("#problems b", *unhealthy)
        self.see_part("#problems", "web-17 unhealthy in web · check failed: connection refused")
        self.see("#groups b", "web", "auth", "cache", "db", "shard-1", "shard-2", "shard-3", "shard-4")
        self.see("#members .badge", "7 unhealthy", "993 alive")
        self.see("#unhealthy b", *unhealthy)
        self.see_part("#caption", "Gray: 993 small shares")
        self.see_part("#changes", "joined in web, and at least")
        self.check("thousand")
        self.browser.look(360, "light")
        assert self.browser.evaluate("document.getElementById('problems').getBoundingClientRect().bottom < innerHeight")
        self.choose("more:alive")
        self.see("#alive b", *(f"web-{i}" for i in range(1, 110) if i != 17))
        self.fill("members-filter", "rack=1 zone=eu-1")
        self.see("#members b", *(f"web-{i}" for i in range(1, 1000, 60)))
        self.fill("members-filter", "zone=eu-0")
        self.fill("members-state", "unhealthy")
        self.see("#members b", "web-204", "web-333")
        self.see("#members .meta", "rack=4 zone=eu-0", "rack=13 zone=eu-0")

        write_all(registry, [put("web", "web-17", addr="10.0.0.18:8080")])
        self.see("#problems-summary", "6 unhealthy · 1 group")
        self.click("#history a[href$='member=web-17']")
        self.see("#members b", "web-17")
        self.see("#history-title", "History of web-17")
        self.see("#history li > div", "web-17 is healthy", "web-17 is unhealthy connection refused")
        self.check("member")

    def test_earlier_departures_are_loaded_on_request(self):
        registry = self.cluster.registry("-allow-leases")
        pods = [f"pod-{i}" for i in range(30)]
        write_all(registry, [put("web", pod) for pod in pods + ["web-1"]])
        delete_all(registry, "web", pods)
        self.open(registry)
        self.see("#members .badge", "1 alive", "20 left")
        self.see("#problems-card")
        self.see_part("#omitted", "10 left")
        self.choose("all:")
        self.see("#members .badge", "1 alive", "30 left")

    def test_drain_and_undrain(self):
        registry = self.cluster.registry("-allow-leases")
        write_all(registry, [put("web", "web-1"), put("web", "a%2Fb")])
        self.open(registry)
        self.choose("drain:a/b")
        self.see("#write-title, #write-force-field", "Drain a/b in web?")
        self.browser.press(*"<b>new disk", "Enter")
        self.see("#write")
        self.see_part("#drained", "drained: <b>new disk")
        assert [(drain["id"], drain["reason"]) for drain in registry.get("/v1/drains")["drains"]] == [
            ("a/b", "<b>new disk")
        ]
        self.see_part("#history", "a/b was drained <b>new disk")

        self.choose("drain:web-1")
        self.see_part("#write-effect", "last member")
        self.browser.press("Enter")
        refusal = json.loads(registry.request("PUT", "/v1/groups/web/members/web-1/drain").body)["message"]
        self.see("#write-error", refusal)
        self.check("last-member")
        self.click("#write-force")
        self.choose("write-confirm")
        self.see("#drained b", "a/b", "web-1")
        self.see_part("#problems", "web no owner")
        self.check("drained")

        self.choose("undrain:web-1")
        self.browser.press("Escape")
        self.see("#write")
        assert registry.states("web")["web-1"] == "draining"
        self.choose("undrain:web-1")
        self.choose("write-confirm")
        self.see("#alive b", "web-1")

        assert registry.request("PUT", "/v1/groups/db/members/absent/drain", {"force": True}).status == 200
        self.choose("lift:db:absent")
        self.choose("write-confirm")
        self.see("#drains b", "a/b")
        self.choose("drain:web-1")
        registry.kill()
        self.browser.press("Enter")
        self.see_part("#write-error", "the outcome is unknown")

    def test_a_busy_member_stands_out(self):
        registry = self.cluster.registry("-allow-leases")

        def report(name, load, **fields):
            assert (
                registry.request(
                    "PUT", f"/v1/groups/web/members/{name}", {"addr": "h:80", "ttl": 600, "load": load, **fields}
                ).status
                == 200
            )

        for name, load in {"a": 1000, "b": 190, "c": 1100, "d": 2110, "e": 900}.items():
            report(name, load)
        report("d", 2110, disabled_points="e")
        report("d", 2110, disabled_points="8", meta={"rebalancing-move": "120 b", "rebalancing-state": "hold"})
        self.open(registry)
        self.see("#alive .load .badge", "busy", "nearly idle")
        self.see_part("#changes li:nth-child(1)", "took keys back")
        self.see_part("#changes li:nth-child(2)", "gave keys away")
        self.check("uneven")

    def test_weights_pins_load_and_rebalancing(self):
        registry = self.cluster.registry("-allow-leases")
        for name, load in ("a", 3000), ("b", 1000):
            assert (
                registry.request(
                    "PUT", f"/v1/groups/web/members/{name}", {"addr": "h:80", "ttl": 600, "load": load}
                ).status
                == 200
            )
        self.open(registry)
        self.see_part("#alive", "load 3K a minute, 1.50 times the mean")
        self.choose("rebalancing_off:web")
        self.browser.press("Enter")
        self.see_part("#marks", "Rebalancing is off")

        other = {"a": "b", "b": "a"}[registry.get("/v1/match/web/alice")["id"]]
        self.choose("key")
        self.browser.press(*"alice")
        self.choose("pin")
        self.see("#write-title", "Pin alice in web?")
        self.browser.press(other, "Enter")
        self.see_part("#answer", "Owner, by a pin")
        assert registry.get("/v1/match/web/alice")["id"] == other

        self.browser.evaluate("location.hash = 'group=web&member=a'")
        self.choose("weight:a")
        self.browser.press(*"0", "Enter")
        self.see_part("#write-error", "a drain takes a member out of the ring")
        self.check("weight")
        self.browser.press(*"50", "Enter")
        self.see_part("#alive", "50 by an operator")
        self.see_part("#history", "a got a weight from an operator")
        self.check("marks")
        for left, kind in enumerate(("weight", "pin", "rebalancing_off")):
            self.choose(f"lift-{kind}:web")
            self.choose("write-confirm")
            until(lambda: len(registry.get("/v1/marks")["marks"]) == 2 - left)
        self.see("#marks-card")

    def test_a_refused_drain_shows_the_reason(self):
        registry = self.cluster.registry()
        registry.service("web", "web-1", "10.0.0.1:80")
        self.open(registry)
        self.choose("drain:web-1")
        self.browser.press("Enter")
        self.see_part("#write-error", "-allow-leases")
        assert registry.states("web") == {"web-1": "alive"}

    def test_another_page_cannot_frame_it(self):
        registry = self.cluster.registry()
        self.browser.open(f"http://{self.cluster.registry().addr}/livez")
        self.browser.evaluate(f"""new Promise((onload) => document.body.append(
            Object.assign(document.createElement("iframe"), {{ src: "http://{registry.addr}/", onload }}))).then(() => 1)""")
        frame = self.browser.call("Page.getFrameTree")["frameTree"]["childFrames"][0]["frame"]
        assert frame["url"].startswith("chrome-error:")

    def test_the_policy_stops_foreign_scripts_and_requests(self):
        registry, elsewhere = self.cluster.registry(), self.cluster.registry()
        self.open(registry)
        with pytest.raises(RuntimeError, match="Failed to fetch"):
            self.browser.evaluate(f"fetch('http://{elsewhere.addr}/livez', {{ mode: 'no-cors' }})")
        with pytest.raises(RuntimeError, match="TrustedHTML"):
            self.browser.evaluate("document.body.innerHTML = '<p>'")

    def test_the_check_finds_flaws(self):
        self.open(self.cluster.registry())
        for style, flaw in [
            ("width: 1rem; overflow: hidden; white-space: nowrap", "outside its box: Traffic"),
            ("margin-bottom: -1.75rem", "overlap: Traffic, Lookups a second"),
            ("color: silver", "too pale: Traffic"),
        ]:
            self.browser.evaluate(f"document.getElementById('traffic-title').style.cssText = '{style}'")
            assert flaw in self.browser.evaluate(FLAWS)

    def enter_token(self, text):
        until(lambda: self.focused() == "token", "the page asks for a token")
        self.browser.call("Input.insertText", text=text)
        self.browser.events.clear()
        self.browser.press("Enter")
        while not self.browser.reported("Page.loadEventFired"):
            self.browser.receive()

    def test_the_page_asks_for_a_token_and_shows_what_it_grants(self):
        secure = self.cluster.secure()
        secure.add("shop", "read:shop")
        registry = self.cluster.registry(*secure.options, "-plaintext", "allow")
        for group in "shop", "web":
            until(
                lambda: (
                    registry.request("PUT", f"/v1/groups/{group}/members/m", {"addr": "10.0.0.1:80", "ttl": 600}).status
                    == 200
                )
            )
        self.url = f"http://{registry.addr}/"
        self.browser.open(self.url)
        self.see("#sign-in label", "Enter a token")
        self.see("#token-error, #columns, #warning")
        self.enter_token("wrong")
        self.see_part("#token-error", "the token is unknown or revoked")
        self.check("sign-in")
        self.enter_token(f" {secure.token('shop')}\u200b")
        self.see("#groups b", "shop", "registry-group")
        self.see("#group-name, #traffic-title, #sign-in", "shop")
        self.see_part("#identity", "need a token with the grant monitor")
        self.check("no-monitor")
        self.choose("drain:m")
        self.browser.press("Enter")
        self.see_part("#write-error", "operate")
        self.browser.press("Escape")
        assert not any("rft_" in url for url in self.requests())
        assert self.browser.evaluate("document.cookie + localStorage.length") == "0"
        secure.run("revoke", "shop")
        registry.reload()
        self.see("#groups b")
        self.enter_token(secure.token())
        self.see("#groups b", "shop", "web", "registry-group")
        self.see("#identity b", "registry-1")
        self.choose("drain:m")
        self.click("#write-force")
        self.choose("write-confirm")
        self.see("#drained b", "m")
        self.browser.evaluate("document.getElementById('change-token').click()")
        self.see("#sign-in label", "Enter a token")
