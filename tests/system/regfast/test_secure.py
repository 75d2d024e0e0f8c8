# SPDX-License-Identifier: MIT
"""regfast secure, and the options of the registry that use its files."""

import concurrent.futures
import datetime
import hashlib
import json
import re
import shutil
import shlex
import stat

import pytest
from harness import need, run, until


@pytest.fixture
def secure(cluster):
    return cluster.secure("10.0.0.1", "2001:db8::1", "registry.example")


def contents(directory):
    return {str(path.relative_to(directory)): path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def describe(secure):
    need("openssl")
    certificate = secure.registry_dir / "cert.pem"
    run("openssl", "verify", "-x509_strict", "-purpose", "sslserver", "-CAfile", secure.ca, certificate)
    return run("openssl", "x509", "-noout", "-text", "-in", certificate).stdout


def names(secure):
    return re.search(r"Alternative Name: *\n *(.*)", describe(secure))[1].split(", ")


def test_init_creates_a_valid_certificate_and_private_secrets(secure):
    assert "prime256v1" in describe(secure)
    assert {
        "DNS:registry-group.regfast",
        "DNS:localhost",
        "IP Address:127.0.0.1",
        "IP Address:10.0.0.1",
        "IP Address:2001:DB8:0:0:0:0:0:1",
        "DNS:registry.example",
    } < set(names(secure))
    modes = {name: stat.S_IMODE((secure.dir / name).stat().st_mode) for name in contents(secure.dir)}
    assert {name for name, mode in modes.items() if mode == 0o600} >= {
        "ca.key",
        "root.token",
        "registry/key.pem",
        "registry/keyring.json",
        "registry/tokens",
    }
    assert (secure.registry_dir / "ca.pem").read_text() == secure.ca.read_text()


def test_init_overwrites_nothing(cluster, secure):
    (secure.dir / "ca.key").unlink()
    before = contents(secure.dir)
    assert "ca.pem exists, and init overwrites nothing" in secure.run("init", code=1).stderr
    assert contents(secure.dir) == before


@pytest.mark.parametrize("hosts", ["10.0.0.1:9800", "[::1]", "a b", "10.0.0.256", "a..b", ",", "x" * 300])
def test_init_with_a_bad_host_creates_nothing(cluster, hosts):
    assert "-hosts" in cluster.regfast("secure", "init", cluster.dir / "new", "-hosts", hosts, code=2).stderr
    assert not (cluster.dir / "new").exists()


def test_renew_replaces_only_the_certificate(secure):
    before, old_names = contents(secure.dir), names(secure)
    result = json.loads(secure.run("renew", "-days", "30", "-json").stdout)
    assert (datetime.date.fromisoformat(result["expires"]) - datetime.date.today()).days in (29, 30, 31)
    assert [name for name, data in contents(secure.dir).items() if data != before[name]] == ["registry/cert.pem"]
    assert names(secure) == old_names
    assert result["removed"] == []
    removed = json.loads(secure.run("renew", "-hosts", "10.0.0.2", "-json").stdout)["removed"]
    assert "10.0.0.1" in removed and "localhost" not in removed
    assert "IP Address:10.0.0.2" in names(secure) and "IP Address:10.0.0.1" not in names(secure)


def test_renew_says_when_the_ca_limits_the_certificate(secure):
    assert "so does the CA" in secure.run("renew", "-days", 3650).stdout


def test_revoke_prints_the_grants_as_arguments(secure):
    secure.add("shop", "read:*", "register:it's", "members=5")
    secure.tokens.write_text(secure.tokens.read_text().rstrip() + " # a comment\ndns read:web\n")
    printed = re.search("Removed shop with the grants: (.*)", secure.run("revoke", "shop").stdout)[1]
    assert shlex.split(printed) == ["read:*", "register:it's", "members=5"]
    assert json.loads(secure.run("revoke", "dns", "-json").stdout)["removed"] == ["read:web"]


def test_renew_needs_the_key_of_its_ca(cluster, secure):
    (secure.dir / "ca.key").write_bytes((cluster.secure(name="other").dir / "ca.key").read_bytes())
    assert "ca.key is not the key of ca.pem" in secure.run("renew", code=2).stderr
    (secure.dir / "ca.key").unlink()
    assert "ca.key does not exist" in secure.run("renew", code=1).stderr


def test_a_token_is_stored_as_its_hash_and_never_printed(secure):
    output = secure.run("token", "shop", "read:*", "register:shop-*", "members=5").stdout
    token = secure.token("shop")
    assert re.fullmatch(r"rft_[\w-]{43}", token) and token not in output
    line = f"shop sha256:{hashlib.sha256(token.encode()).hexdigest()} read:* register:shop-* members=5\n"
    assert secure.tokens.read_text().endswith(line)


def test_revoke_removes_one_line_and_keeps_the_rest_and_the_mode(secure):
    secure.tokens.write_text(secure.tokens.read_text() + "dns read:web  # no newline")
    secure.tokens.chmod(0o640)
    before = secure.tokens.read_text() + "\n"
    secure.add("shop", "monitor")
    secure.add("anonymous", "monitor")
    for name in "shop", "anonymous":
        secure.run("revoke", name)
    assert secure.tokens.read_text() == before and stat.S_IMODE(secure.tokens.stat().st_mode) == 0o640
    assert sorted(path.name for path in secure.dir.glob("*.token")) == ["root.token"]


def test_concurrent_commands_lose_no_token(secure):
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda number: secure.add(f"t{number}", "monitor"), range(8)))
    assert secure.tokens.read_text().count("\nt") == 8


@pytest.mark.parametrize(
    "arguments, code, words",
    [
        (("token", "root", "monitor"), 1, "has the token 'root' in line 3"),
        (("token", "shop"), 2, "expected DIR NAME GRANT..."),
        (("token", "../shop", "monitor"), 2, "a name has 1..64 letters"),
        (("token", "shop", "write:web"), 2, "unknown grant 'write:web'; allowed are read:PATTERN"),
        (("token", "shop", "read:*-api"), 2, "the pattern of read:"),
        (("token", "shop", "read:a monitor"), 2, "expected one word"),
        (("token", "shop", "members=0"), 2, "members=: allowed 1.."),
        (("token", "shop", "monitor", "-days", "3"), 2, "-hosts and -days are for init and renew"),
        (("revoke", "shop"), 3, "has no token of that name"),
        (("remove", "root"), 2, "allowed are init, token, revoke, renew"),
    ],
)
def test_a_wrong_command_changes_nothing(secure, arguments, code, words):
    before = contents(secure.dir)
    assert words in secure.run(*arguments, code=code).stderr
    assert contents(secure.dir) == before


def test_a_registry_with_tokens_needs_a_gossip_key(cluster, secure):
    assert (
        "-tokens-file needs a gossip key"
        in run(*cluster.registry_command("-tokens-file", secure.tokens), code=2).stderr
    )


@pytest.mark.parametrize("name", ["cert.pem", "key.pem", "tokens", "keyring.json"])
def test_a_registry_does_not_start_with_an_empty_or_missing_file(cluster, secure, name):
    path = secure.registry_dir / name
    for damage in lambda: path.write_text("\n"), path.unlink:
        damage()
        for check in (), ("-check-config",):
            result = run(*cluster.registry_command(*secure.options, *check), code=None)
            assert result.returncode != 0 and name.split(".")[0] in result.stderr


@pytest.mark.parametrize(
    "mistake, words",
    [
        (shutil.rmtree, "No such file or directory; expected a copy of DIR/registry"),
        (
            lambda path: (path / "keyring.json").unlink(),
            "keyring.json: No such file or directory; expected a copy of DIR/registry",
        ),
        (
            lambda path: shutil.copytree(path, path / "registry"),
            "it contains the directory 'registry'; name that one, or move",
        ),
        (lambda path: (path / "key.pem").chmod(0o644), "key.pem: mode 0644 lets other users read it, expected 0600"),
        (lambda path: (path / "tokens").chmod(0o666), "tokens: mode 0666 lets every user change it: run chmod o-w"),
        (
            lambda path: (path / "keyring.json").chmod(0o644),
            "keyring.json: mode 0644 lets other users read it, expected 0600",
        ),
    ],
    ids=["no directory", "no file", "copied twice", "readable key", "writable tokens", "readable keyring"],
)
def test_a_badly_copied_directory_is_refused_at_a_start_check_and_reload(cluster, secure, mistake, words):
    registry = cluster.registry(*secure.options)
    mistake(secure.registry_dir)
    messages = [
        run(*cluster.registry_command(*secure.options, *check), code=2).stderr for check in ((), ("-check-config",))
    ]
    for message in (*messages, registry.reload()):
        assert "-secure-dir '" in message and words in message


def test_agreement_finds_a_registry_that_missed_a_revocation(cluster, secure):
    def digest():
        return hashlib.sha256(secure.tokens.read_bytes()).hexdigest()[:16]

    secure.add("shop", "read:*")
    a = cluster.registry(*secure.options, name="a")
    b = cluster.registry(*secure.options, "-registries", a.gossip, name="b")
    a.await_alive("a", "b")
    old = digest()
    secure.run("revoke", "shop")
    a.reload()
    expected = f"'a' and 'b' have different tokens files, whose SHA-256 begins with {digest()} and {old}; copy"
    until(lambda: expected in a.regfast("doctor", "-agreement", "-wait", "0s", code=1).stderr)
    assert not json.loads(a.regfast("doctor", "-agreement", "-wait", "0s", "-json", code=1).stdout)["equal"]
    b.reload()
    until(lambda: a.regfast("doctor", "-agreement", code=None).returncode == 0)
