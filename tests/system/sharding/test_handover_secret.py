# SPDX-License-Identifier: MIT
"""No member runs the exclusive handover without a secret. test_exclusive_upgrade.py gives a running group its first one."""

import pytest
from harness import run, until
from harness.counters import GROUP, LANGUAGES, SECRET, language_id
from harness.handover import Message, send
from harness.go import go
from harness.proxy import NOTES
from harness.releases import release_tree
from harness.reminders import VALUES, ready, served

pytestmark = pytest.mark.unsanitized

HERE = "a secret of this member begins or ends with a space, a line end or a byte order mark"
THERE = "check the other member for a space or a byte order mark"


def replies_to_offers(cluster, registry, group, *secrets):
    """Sends the member `a` an offer with each secret, from a sender that is no member."""
    member = until(lambda: registry.members(group).get("a"), "the member is listed")
    names, addr = (("unknown", 1), ("a", member["instance"])), f"{cluster.ip}:{cluster.reserve_port()}"
    return [
        send(member["addr"], Message("offer", *names, number, group=group, addr=addr).encode(secret))
        for number, secret in enumerate(secrets, 1)
    ]


@pytest.mark.parametrize("language", LANGUAGES, ids=language_id)
def test_a_member_without_a_secret_does_not_start_and_names_both_remedies(cluster, commands, language):
    registry = cluster.registry("-allow-leases")
    addr = f"{cluster.ip}:{cluster.reserve_port()}"
    result = run(*commands[language], "a", addr, registry.addr, code=None, env={"HANDOVER_SECRET": None})
    assert result.returncode != 0 and "16 or more random bytes" in result.stderr and '"none"' in result.stderr
    assert not registry.members(GROUP)


def test_a_sidecar_without_a_secret_does_not_start_its_server(proxies, tmp_path):
    options = *proxies.options, "-mode", "carry", "-addr", "127.0.0.1:1", "-port", 2
    result = run(proxies.program, "sidecar", *options, "--", "touch", tmp_path / "started", code=2)
    assert "-secret-file is missing" in result.stderr and '"none"' in result.stderr
    assert not (tmp_path / "started").exists()


@pytest.mark.parametrize("language", LANGUAGES, ids=language_id)
def test_the_word_none_stands_for_the_empty_secret(new_group, language):
    counters = new_group(languages=[language])
    counters.start("a", SECOND_SECRET="none")
    replies = replies_to_offers(counters.cluster, counters.registries[0], GROUP, SECRET, "", "none")
    assert replies == ["ok", "ok", "denied"]


@pytest.mark.parametrize("lines, reply", [([SECRET], "denied"), ([SECRET, "none"], "ok"), (["none", SECRET], "ok")])
def test_a_sidecar_accepts_the_empty_secret_only_with_the_line_none(proxies, lines, reply):
    proxies.secret_file.write_text("\n".join(lines))
    proxies.join("a", "-mode", "carry", server=NOTES)
    assert replies_to_offers(proxies.cluster, proxies.registry, "rooms", SECRET, "") == ["ok", reply]


def assert_cause_is_named(registry, group, padded, plain, joiner):
    padded.wait_for(HERE)
    plain.wait_for(THERE)
    assert HERE not in plain.log()

    def problem():
        return registry.members(group).get(joiner, {}).get("meta", {}).get("exclusive-problem", "")

    until(lambda: problem().startswith("denied: ") and "a space or a byte order mark" in problem())
    assert SECRET not in padded.log() + plain.log() + str(registry.members(group))


@pytest.mark.parametrize("padded", "ab", ids=["running", "joining"])
@pytest.mark.parametrize("language", LANGUAGES, ids=language_id)
def test_a_refusal_names_the_padding_of_a_secret(new_group, language, padded):
    counters = new_group(languages=[language], LIMIT="2s")
    # Python refuses a secret outside ASCII, and Java decodes its environment by the locale.
    start = "\ufeff" if language in ("c", "go") else " "
    secrets = {"a": SECRET, "b": SECRET} | {padded: start + SECRET if padded == "a" else SECRET + "\n"}
    (a,) = counters.start("a", HANDOVER_SECRET=secrets["a"])
    b = counters.launch("b", HANDOVER_SECRET=secrets["b"])
    assert_cause_is_named(counters.registries[0], GROUP, *((a, b) if padded == "a" else (b, a)), "b")
    a.kill()
    b.kill()


def sidecar_options(proxies, name, text):
    (file := proxies.cluster.dir / f"{name}.secret").write_bytes(text.encode())
    return name, "-mode", "carry", "-handover-timeout", "2s", "-secret-file", file


@pytest.mark.parametrize("text", [f"\ufeff{SECRET}\r\n", f"{SECRET} \n"], ids=["mark", "space"])
def test_a_sidecar_names_the_padding_of_its_secret_file(proxies, text):
    a = proxies.join(*sidecar_options(proxies, "a", SECRET), server=NOTES)
    b = proxies.sidecar(*sidecar_options(proxies, "b", text), server=NOTES)
    assert_cause_is_named(proxies.registry, "rooms", b, a, "b")


@pytest.mark.full
@pytest.mark.timeout(3600)
def test_a_padded_secret_works_beside_release_0_7_and_a_difference_is_named(proxies, tmp_path):
    padded = f"\ufeff{SECRET} \r\n"
    new, proxies.program = proxies.program, tmp_path / "old-proxy"
    go("build", "-o", proxies.program, ".", cwd=release_tree("0.7.0") / "client/go/cmd/regfast-proxy")
    proxies.join(*sidecar_options(proxies, "a", padded), server=NOTES)
    proxies.program = new
    plain = proxies.sidecar(*sidecar_options(proxies, "b", SECRET), server=NOTES)
    plain.wait_for(THERE)
    plain.stop()
    proxies.sidecar(*sidecar_options(proxies, "c", f"{SECRET} "), server=NOTES).wait_for(HERE)
    proxies.join(*sidecar_options(proxies, "d", padded), server=NOTES)


def test_a_start_without_a_secret_leaves_the_saved_values(group):
    group.write("1.map", VALUES)
    refused = group.start("a", wrapper=["env", "-u", "HANDOVER_SECRET"])
    assert refused.wait() == 1 and "no secret" in refused.log()
    assert group.saved() == VALUES and not group.saved(in_doubt=True)
    assert served([ready(group.start("a"))], VALUES) == VALUES
