# SPDX-License-Identifier: MIT
"""The SQL of docs/guides/fencing.md and docs/reference/fencing-tokens.md. The latter runs in SQLite."""

import contextlib
import random
import re
import sqlite3

import pytest
from harness import TOP


def sql_blocks(page):
    return re.findall(r"(?s)```sql\n(.*?)\n```", (TOP / page).read_text(encoding="utf-8"))


EXAMPLE_BLOCKS = sql_blocks("docs/guides/fencing.md")
(TOKEN_BLOCK,) = sql_blocks("docs/reference/fencing-tokens.md")
CLAIM, WRITE = TOKEN_BLOCK.splitlines()
INSERT = "INSERT INTO carts VALUES ('alice', '', 0, 0)"


@pytest.fixture
def database():
    with contextlib.closing(sqlite3.connect(":memory:")) as database:
        database.execute("CREATE TABLE carts (key PRIMARY KEY, data, token, claim)")
        database.execute(INSERT)
        yield database


def claim(database, token):
    """Returns the stored claim, or None after a refusal."""
    if not database.execute(CLAIM, {"key": "alice", "token": token, "claim": random.randrange(1, 2**63)}).fetchall():
        return None
    return database.execute("SELECT claim FROM carts").fetchone()[0]


def write(database, number):
    return database.execute(WRITE, {"key": "alice", "claim": number, "data": "a book"}).rowcount == 1


@pytest.mark.parametrize("token", [1, 2], ids=["same_member", "next_owner"])
def test_only_the_latest_claim_writes(database, token):
    former, latest = claim(database, 1), claim(database, token)
    assert write(database, latest) and not write(database, former)


def test_a_former_owner_cannot_claim(database):
    assert claim(database, 2) and not claim(database, 1)


def test_a_former_owner_cannot_write_to_a_row_that_was_inserted_again(database):
    former = claim(database, 1)
    database.execute("DELETE FROM carts")
    database.execute(INSERT)
    assert write(database, claim(database, 2)) and not write(database, former)


def test_the_page_shows_the_statements_of_the_example():
    source = (TOP / "client/go/examples/postgres/store.go").read_text(encoding="utf-8")
    assert sorted(EXAMPLE_BLOCKS) == sorted(re.findall(r"SQL = `\n([^`]*)`", source))


def test_the_example_in_python_has_the_same_statements():
    source = (TOP / "client/examples/postgres/carts.py").read_text(encoding="utf-8")
    with_named_arguments = re.sub(r"%\((\w+)\)s", r"@\1", source)
    assert sorted(EXAMPLE_BLOCKS) == sorted(re.findall(r'SQL = """\n([^"]*)"""', with_named_arguments))
