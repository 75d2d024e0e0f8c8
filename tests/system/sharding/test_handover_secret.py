# SPDX-License-Identifier: MIT
"""No member runs the exclusive handover without a secret. test_exclusive_upgrade.py gives a running group its first one."""

import pytest
from harness import run, until
from harness.counters import GROUP, LANGUAGES, SECRET, language_id
from harness.handover import Message, send
from harness.proxy import NOTES
from harness.reminders import VALUES, ready, served

pytestmark = pytest.mark.unsanitized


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


def test_a_start_without_a_secret_leaves_the_saved_values(group):
    group.write("1.map", VALUES)
    refused = group.start("a", wrapper=["env", "-u", "HANDOVER_SECRET"])
    assert refused.wait() == 1 and "no secret" in refused.log()
    assert group.saved() == VALUES and not group.saved(in_doubt=True)
    assert served([ready(group.start("a"))], VALUES) == VALUES
