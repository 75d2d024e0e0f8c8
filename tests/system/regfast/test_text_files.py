# SPDX-License-Identifier: MIT
"""Files as editors and shells save them give the result of a clean file, or a message that names the cause."""

import json

import pytest
from harness import run

BOM = b"\xef\xbb\xbf"
READABLE = {
    "crlf": lambda text: text.replace(b"\n", b"\r\n"),
    "bom": lambda text: BOM + text,
    "notepad": lambda text: BOM + text.replace(b"\n", b"\r\n").rstrip(b"\r\n"),
    "appended": lambda text: b"".join(BOM + line for line in text.splitlines(keepends=True)),
}
REFUSED = {
    "as UTF-16 does. Save it as UTF-8": lambda text: text.decode().replace("\n", "\r\n").encode("utf-16"),
    "Save the file with LF or CRLF line ends": lambda text: text.replace(b"\n", b"\r") + b"x\r",
}


def check_forms(clean, result_of):
    """`result_of` runs a program with these bytes as its input."""
    expected = result_of(clean)
    assert expected.returncode == 0, expected.stderr
    for name, convert in READABLE.items():
        result = result_of(convert(clean))
        assert (result.returncode, result.stdout, result.stderr) == (0, expected.stdout, expected.stderr), name
    for words, convert in REFUSED.items():
        result = result_of(convert(clean))
        assert result.returncode != 0 and not result.stdout and words.encode() in result.stderr, result.stderr


def test_a_list_of_keys(build, addr):
    keys = "".join(f"caf\u00e9 {number}\n" for number in range(300)).encode()
    check_forms(
        keys, lambda text: run(build.regfast, "-s", addr, "match", "web", "-", input=text, text=False, code=None)
    )


def test_spaces_and_empty_lines_are_keys_and_an_argument_keeps_its_bytes(build, addr):
    def match(*keys, **options):
        return run(build.regfast, "-s", addr, "-json", "match", "web", *keys, **options).stdout

    assert match("-", input=" a \r\n\r\n\t\r\n") == match(" a ", "", "\t")
    assert json.loads(match("\ufeffa\r"))["matches"][0]["key"] == "\ufeffa\r"


@pytest.mark.parametrize("name", ["tokens", "keyring.json", "cert.pem", "key.pem", "registry.conf"])
def test_the_files_of_a_registry(build, cluster, name):
    secure = cluster.secure()
    config, path = secure.registry_dir / "registry.conf", secure.registry_dir / name
    config.write_text("# A comment\nlabel = a\nworkers = 3\n")
    option = "-print-config" if path == config else "-check-config"

    def read(text):
        path.write_bytes(text)
        return run(build.registry, option, "-config", config, *secure.options, text=False, code=None)

    check_forms(path.read_bytes(), read)


def test_the_credentials_of_a_client(build, cluster):
    secure = cluster.secure()
    registry = cluster.registry(*secure.options)
    ca, token = secure.ca, secure.token_file()
    clean_token = token.read_bytes()

    def regfast(*arguments, **options):
        return run(
            build.regfast, "-s", registry.addr, *arguments, env=secure.variables(), text=False, code=None, **options
        )

    def with_file(path, text):
        clean = path.read_bytes()
        path.write_bytes(text)
        result = regfast("history", "registry-group", "-json")  # It connects with the library, and with libcurl.
        path.write_bytes(clean)
        result.stdout = b""
        return result

    def with_pipe(text):
        result = regfast("groups", "-token-file", "/dev/stdin", input=text)
        result.stdout = b""
        return result

    check_forms(
        cluster.secure(name="other").ca.read_bytes() + b"\n" + ca.read_bytes(), lambda text: with_file(ca, text)
    )
    check_forms(clean_token, lambda text: with_file(token, text))
    check_forms(clean_token, with_pipe)
    for result in with_file(token, b"Bearer " + clean_token), with_pipe(b"bearer " + clean_token):
        assert b"begins with 'Bearer '" in result.stderr and clean_token.strip() not in result.stderr
    assert with_pipe(b"\n " + clean_token).returncode == 0
