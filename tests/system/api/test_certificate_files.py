# SPDX-License-Identifier: MIT
"""A registry loads a changed certificate without a signal, and keeps the old one while the files are not usable."""

import http.client
import json
import os
import re
import ssl
from urllib.request import urlopen

import pytest
from harness import refuses, run, shifted_clock, until, until_equal
from harness.certificates import Certificate, Volume

FAST = "-workers", 1


def has_failed(registry):
    return registry.info()["last_reload_failed"] == 1


def check_config(cluster, *options):
    return cluster.registry_command("-check-config", *options)


def swap_the_link(volume, new):
    volume.swap(**new.files)


def rename(volume, new):
    os.replace(new.cert, volume / "cert")
    os.replace(new.key, volume / "key")


def overwrite_and_keep_the_time(volume, new):
    for name, text in new.files.items():
        before = (volume / name).stat()
        (volume / name).write_text(text)
        os.utime(volume / name, ns=(before.st_atime_ns, before.st_mtime_ns))


def test_a_new_pair_is_served(cluster):
    volume = Volume(cluster, **Certificate(cluster, "first").files)
    registry = cluster.registry(*FAST, *volume.options)
    for replace in swap_the_link, overwrite_and_keep_the_time, rename:
        new = Certificate(cluster, "next")
        replace(volume, new)
        until(lambda: new.is_served_by(registry), replace.__name__)


def test_unusable_files_change_nothing_and_are_reported(cluster):
    middle = Certificate(cluster, "middle", Certificate(cluster, "root"))
    old, new, expired, early = (Certificate(cluster, "leaf", middle, days=1, age_hours=age) for age in (0, 0, 48, -48))
    good = new.files | {"cert": new.pem + middle.pem}
    cases = [
        ({"cert": ""}, "the file is empty"),
        ({"cert": new.pem[:300]}, "certificate 1 is missing or incomplete"),
        ({"cert": new.pem + middle.pem[:300]}, "certificate 2 is missing or incomplete"),
        ({"cert": new.pem}, "the intermediate certificate is missing"),
        ({"key": good["key"][:100]}, "no private key"),
        ({"key": old.files["key"]}, "the key does not match"),
        (expired.files, "it has expired or is not valid yet"),
        (early.files, "it has expired or is not valid yet"),
        (chain(cluster, "intermediate"), "certificate 2 of the chain has expired"),
    ]
    volumes = [Volume(cluster, **old.files | {"cert": old.pem + middle.pem}) for _ in cases]
    registries = [cluster.registry(*FAST, *volume.options, "-plaintext", "allow") for volume in volumes]
    for volume, (files, reason) in zip(volumes, cases):
        volume.swap(**good | files)
        if "intermediate" not in reason:  # only the previous chain reveals that
            refuses(2, reason, *check_config(cluster, *volume.options, "-plaintext", "allow"))
    for registry, volume, (_, reason) in zip(registries, volumes, cases):
        registry.wait_for(
            f"error tls_files_refused for=clients error=\"'{re.escape(str(volume / 'cert'))}': .*{reason}"
        )
        until(lambda: has_failed(registry))
        until(lambda: "failed to reload" in registry.regfast("doctor", "-wait", "0", code=None).stdout)
        assert "the certificate is unchanged" in registry.reload()
        assert old.is_served_by(registry)
        volume.swap(**good)
        run(*check_config(cluster, *volume.options))
    for registry in registries:
        until(lambda: new.is_served_by(registry))
        assert "reloaded tls=on" in registry.reload() and not has_failed(registry)
        assert registry.log().count("tls_files_refused") == 1


@pytest.mark.threads
def test_tokens_and_options_stay_as_the_last_sighup_has_loaded_them(cluster):
    def renew(days):
        before = registry.info()["certificate_expiry_s"]
        secure.run("renew", "-days", days)
        until(lambda: registry.info()["certificate_expiry_s"] != before, "the certificate is loaded")

    secure, config = cluster.secure(), cluster.dir / "registry.conf"
    config.write_text("plaintext = allow\n")
    registry = cluster.registry(*FAST, *secure.options, "-config", config)
    registry.hold("web", "a")
    config.write_text("")
    assert "plaintext=refuse" in registry.reload()
    secure.tokens.write_text("broken\n")
    assert "the tokens are unchanged" in registry.reload()
    renew(100)
    secure.tokens.write_text("# truncated\n")
    renew(200)
    assert registry.alive("web") == {"a"} and has_failed(registry)
    assert "requires TLS" in cluster.regfast("-s", registry.addr, "groups", code=5).stderr
    assert "tokens=0" in registry.reload()
    until(lambda: registry.request("GET", "/v1/groups").status == 401)


def test_a_key_that_others_can_read_is_loaded_once_it_is_private(cluster):
    secure, new = cluster.secure(), Certificate(cluster, "new")
    registry = cluster.registry(*FAST, *secure.options)
    new.key.chmod(0o644)
    run("cp", "-p", new.cert, new.key, secure.registry_dir)
    registry.wait_for("tls_files_refused .*key.pem: .*0644")
    (secure.registry_dir / "key.pem").chmod(0o600)
    until(lambda: new.is_served_by(registry))


@pytest.mark.parametrize("part", ["certificate", "keyring", "options"])
def test_an_unusable_file_does_not_block_a_revocation(cluster, part):
    secure, config = cluster.secure(), cluster.dir / "registry.conf"
    secure.add("app", "read:*")
    header = secure.header("app")
    config.touch()
    registry = cluster.registry(*FAST, *secure.options, "-config", config)
    assert registry.request("GET", "/v1/groups", headers=header).status == 200
    secure.run("revoke", "app")
    if part == "certificate":
        for name, text in Certificate(cluster, "expired", days=1, age_hours=48).files.items():
            (secure.registry_dir / f"{name}.pem").write_text(text)
    elif part == "keyring":
        secure.keyring.chmod(0o644)
    else:
        config.write_text("label = new\n")
    assert registry.reload().startswith(f"the {part} ")
    until(lambda: registry.request("GET", "/v1/groups", headers=header).status == 401)
    until(lambda: has_failed(registry))


def test_a_missing_tokens_file_blocks_no_other_reload(cluster):
    secure, config = cluster.secure(), cluster.dir / "registry.conf"
    config.touch()
    registry = cluster.registry(*FAST, *secure.options, "-config", config)
    before = registry.info()
    secure.run("renew", "-days", 100)
    secure.tokens.unlink()
    config.write_text("max-connections = 77\n")
    assert registry.reload().startswith("the tokens are unchanged")
    after = registry.info()
    assert after["certificate_expiry_s"] != before["certificate_expiry_s"] and after["connections_max"] == 77
    assert "keyring file read" in registry.log()


def test_check_config_refuses_an_expired_certificate_for_etcd(cluster):
    def command(certificate):
        files = "-etcd-cert-file", certificate.cert, "-etcd-key-file", certificate.key
        return check_config(cluster, "-etcd", "https://127.0.0.1:1", *files)

    run(*command(Certificate(cluster, "valid")))
    refuses(2, "the certificate for etcd: ", *command(Certificate(cluster, "expired", days=1, age_hours=48)))


# ---- readiness ----

EXPIRED = "the certificate of this registry had expired before it started; renew it, or correct the clock"


def readiness(registry):
    """Returns "ready", or the reason why it is not. As a load balancer does, it asks without TLS."""
    connection = http.client.HTTPConnection(registry.addr)
    with registry.connect_tcp() as connection.sock:
        connection.request("GET", "/readyz")
        response = connection.getresponse()
        return "ready" if response.status == 200 else json.load(response)["message"]


def chain(cluster, expired=None):
    """The files of a leaf, its intermediate and its root. `expired` is the name of one of them."""
    issuer, pems = None, []
    for name in "root", "intermediate", "leaf":
        issuer = Certificate(cluster, name, issuer, days=1, age_hours=48 if name == expired else 0)
        pems.insert(0, issuer.pem)
    return issuer.files | {"cert": "".join(pems)}


@pytest.mark.parametrize("expired", ["leaf", "intermediate"])
def test_a_registry_that_starts_with_an_expired_chain_is_ready_once_it_has_a_valid_one(cluster, expired):
    volume = Volume(cluster, **chain(cluster, expired))
    registry = cluster.registry(*FAST, *volume.options)
    assert readiness(registry) == EXPIRED
    with urlopen(f"https://{registry.addr}/metrics", context=ssl._create_unverified_context()) as reply:
        assert b"\nregfast_ready 0\n" in reply.read()
    volume.swap(**chain(cluster, expired))
    registry.wait_for("tls_files_refused .*has expired")
    assert readiness(registry) == EXPIRED
    volume.swap(**chain(cluster))
    until_equal(lambda: readiness(registry), "ready")


@pytest.mark.parametrize("expired", ["cross-signature", "root", "root of the leaf"])
def test_an_expired_issuer_that_a_client_may_have_replaced_only_causes_warnings(cluster, expired):
    """The clients have the valid certificate of the root. The file has an expired one with the same name and key."""
    root = Certificate(cluster, "root", age_hours=72)
    former = Certificate(cluster, "former", days=1, age_hours=48)
    signer = ("-CA", former.cert, "-CAkey", former.key) if expired == "cross-signature" else ("-signkey", root.key)
    issuers = run("openssl", "x509", "-in", root.cert, *signer, "-days", 1, env=shifted_clock("-48h")).stdout
    issuer = root
    if expired != "root of the leaf":
        issuer = Certificate(cluster, "intermediate", root)
        issuers = issuer.pem + issuers
    first, renewed = (Certificate(cluster, "leaf", issuer, host="127.0.0.1") for _ in range(2))
    volume = Volume(cluster, **first.files | {"cert": first.pem + issuers})
    run(*check_config(cluster, *volume.options))
    registry = cluster.registry(*FAST, *volume.options)
    until_equal(lambda: readiness(registry), "ready")
    cluster.regfast("-s", registry.addr, "-ca", root.cert, "groups")
    registry.wait_for("certificate_expired .*clients may refuse this registry")
    volume.swap(**renewed.files | {"cert": renewed.pem + issuers})
    until(lambda: renewed.is_served_by(registry))
    assert readiness(registry) == "ready" and "reloaded tls=on" in registry.reload()


def test_an_expired_certificate_that_clients_do_not_need_is_ignored(cluster):
    """The file has a former CA, and an earlier certificate of the present CA."""
    former, ca = (Certificate(cluster, "ca", days=1, age_hours=age) for age in (48, 0))
    earlier = run("openssl", "x509", "-in", ca.cert, "-signkey", ca.key, "-days", 1, env=shifted_clock("-48h")).stdout
    first, renewed = (Certificate(cluster, "leaf", ca, days=1) for _ in range(2))
    issuers = former.pem + earlier + ca.pem
    volume = Volume(cluster, **first.files | {"cert": first.pem + issuers})
    run(*check_config(cluster, *volume.options))
    registry = cluster.registry(*FAST, *volume.options)
    until_equal(lambda: readiness(registry), "ready")
    volume.swap(**renewed.files | {"cert": renewed.pem + issuers})
    until(lambda: renewed.is_served_by(registry))
    assert "certificate_expired" not in registry.log()


def test_plaintext_clients_or_a_certificate_that_is_not_valid_yet_leave_a_registry_ready(cluster):
    expired, early = (Certificate(cluster, "leaf", days=1, age_hours=age) for age in (48, -48))
    for options in (*expired.options, "-plaintext", "allow"), early.options:
        registry = cluster.registry(*FAST, *options)
        until_equal(lambda registry=registry: readiness(registry), "ready")


@pytest.mark.unsanitized
def test_a_change_of_the_clock_can_only_make_a_registry_ready(cluster):
    certificate, offset = Certificate(cluster, "leaf", days=1), cluster.dir / "offset"

    def set_clock(text):
        offset.with_suffix(".new").write_text(text)
        offset.with_suffix(".new").replace(offset)

    def start():
        env = shifted_clock("") | {"FAKETIME_TIMESTAMP_FILE": offset, "FAKETIME_CACHE_DURATION": 1}
        del env["FAKETIME"]
        return cluster.registry(*FAST, *certificate.options, env=env)

    set_clock("+0")
    running = start()
    until_equal(lambda: readiness(running), "ready")
    set_clock("+2d")
    running.wait_for("certificate_expired")
    started_ahead = start()
    assert (readiness(running), readiness(started_ahead)) == ("ready", EXPIRED)
    set_clock("+0")
    until_equal(lambda: readiness(started_ahead), "ready")


def test_after_an_expiry_only_a_restarted_registry_is_not_ready(cluster):
    volume = Volume(cluster, **Certificate(cluster, "first").files)
    first, *others = registries = [cluster.registry(*FAST, *volume.options) for _ in range(3)]

    def all_serve_a_certificate_that_expires():
        """A registry that is too late refuses the certificate, and all then get another one."""
        certificate = Certificate(cluster, "short", days=1, age_hours=24 - 6 / 3600)
        volume.swap(**certificate.files)
        until(lambda: run("openssl", "x509", "-checkend", 0, "-in", certificate.cert, code=None).returncode)
        return all(map(certificate.is_served_by, registries))

    until(all_serve_a_certificate_that_expires)
    for registry in registries:
        registry.wait_for("certificate_expired")
        assert "reloaded tls=on" in registry.reload()
        until_equal(lambda registry=registry: readiness(registry), "ready")
    first.stop()
    first = first.again()
    assert list(map(readiness, (first, *others))) == [EXPIRED, "ready", "ready"]
    volume.swap(**Certificate(cluster, "renewed").files)
    until_equal(lambda: readiness(first), "ready")
