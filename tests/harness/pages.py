# SPDX-License-Identifier: MIT
"""The commands that the manual shows."""

import re

from .cluster import TOP

NEEDS_SYSTEM = re.compile("apt |timedatectl|vmstat |systemctl show ")  # a booted Debian system


def runbook_commands():
    """{section: [(prompt, command)]}. The prompt is "$" on the operator's machine, and "#" on a registry's host."""
    page = (TOP / "docs/operations/runbook.md").read_text(encoding="utf-8")
    return {
        section.partition("\n")[0]: re.findall(r"(?m)^ *([$#]) (.*)", "".join(section.split("```")[1::2]))
        for section in page.split("\n### ")
    }


def blocks(name, language):
    """The code blocks of one language in a page of docs/operations."""
    return re.findall(
        rf"(?ms)^```{language}\n(.*?)^```", (TOP / f"docs/operations/{name}.md").read_text(encoding="utf-8")
    )


def operator_token_command():
    """The command that creates the token with which the manual operates a cluster."""
    return re.search("regfast secure token cluster operator .*", blocks("cluster", "sh")[0])[0]
