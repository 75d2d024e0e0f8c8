# SPDX-License-Identifier: MIT
"""The test vectors of the placements that clients compute themselves."""

import json
import re

from .cluster import TOP

PAGE = TOP / "docs/reference/placements.md"


def block(language):
    """The text of the page's only code block in this language."""
    [text] = re.findall(rf"(?ms)^```{language}\n(.*?)^```", PAGE.read_text(encoding="utf-8"))
    return text


def vectors(placement):
    """Each ring of v2.tsv and of the page, as ({id: weight}, {key: its first owners})."""
    rings = {}
    for line in (TOP / "tests/vectors/placements/v2.tsv").read_text().splitlines()[1:]:
        members, key, owner = line.split("\t")
        rings.setdefault(("v2", *members.split(",")), {})[key] = [owner]
    for kind, _, *fields in (line.split() for line in block("vectors").splitlines() if line):
        if kind == "set":
            answers = rings.setdefault(tuple(fields), {})
        elif kind == "owners":
            answers[fields[0].strip('"')] = fields[2:]
    return [
        ({member: int(weight) for member, weight in (pair.split("=") for pair in pairs)}, answers)
        for (name, *pairs), answers in rings.items()
        if name == placement
    ]


def exceptions():
    """The rings of v2_exceptions.json."""
    return json.loads((TOP / "tests/vectors/placements/v2_exceptions.json").read_text())
