# SPDX-License-Identifier: MIT
"""The manual as tools/site builds it, in a browser."""

import sys

import pytest
from browser import Browser
from harness import TOP, need, refuses, run, until

pytestmark = pytest.mark.unsanitized  # it needs no build


@pytest.mark.full
def test_the_search_finds_pages_and_apis(cluster):
    need("chromium")
    site = cluster.dir / "site"
    run(TOP / "tools/site", site, timeout=1200)
    assert not [page for page in site.rglob("*.html") if "```" in page.read_text() or "| --- |" in page.read_text()]
    server = cluster.start(sys.executable, "-u", "-m", "http.server", "-b", "127.0.0.1", "-d", site, 0)
    url = server.wait_for(r"http://\S+/")[0]
    browser = Browser(cluster.defer)
    browser.look(1400, "light")
    for word, page in (
        ("partition", "guarantees"),
        ("OwnersAcrossZones", "api/go/regfast"),
        ("AsyncClient", "api/python"),
        ("regfast_match_many", "api/c/regfast_match"),
    ):
        browser.open(url)
        browser.press("/", *word)
        until(
            lambda: browser.evaluate(f"!!document.querySelector('.md-search-result a[href*=\"/{page}.html\"]')"), word
        )
        assert all(
            event["request"]["url"].startswith((url, "data:"))
            for event in browser.reported("Network.requestWillBeSent")
        )


def test_other_files_are_not_replaced(tmp_path):
    (tmp_path / "notes").touch()
    refuses(2, "name a new or empty directory", TOP / "tools/site", tmp_path)
