# SPDX-License-Identifier: MIT
"""python_api.py DIRECTORY [BASELINE] - prints the API of the package in DIRECTORY, or how it breaks BASELINE.

It needs Griffe, which tools/test --extended installs.
"""

import json
import sys
from pathlib import Path

import griffe


def without_details(node):
    """Leaves out what Griffe does not compare, so that only a change of the API changes the baseline."""
    for name in "docstring", "git_info", "source_link", "analysis", "imports", "endlineno":
        node.pop(name, None)
    blank = {"lineno": 1, "filepath": "regfast", "annotation": None, "returns": None, "decorators": []}
    if node.get("kind") == "variadic positional":
        node["name"] = "args"  # A caller cannot use this name, but Griffe would report its change as a removal.
    if node.get("kind") == "class":
        node["members"] = {
            name: member
            for name, member in node.get("members", {}).items()
            if not name.startswith("_") or name.endswith("__")
        }
    return node | {name: value for name, value in blank.items() if name in node}


def describe(directory):
    package = griffe.load("regfast", search_paths=[directory])
    exported = {
        name: package[name].final_target if package[name].is_alias else package[name] for name in package.exports
    }
    for member in exported.values():
        if member.is_class:
            member.members |= {name: alias.final_target for name, alias in member.inherited_members.items()}
    package.members = exported
    return json.dumps(json.loads(package.as_json(), object_hook=without_details), sort_keys=True)


def load(text):
    package = griffe.Module.from_json(text)
    griffe.ModulesCollection().set_member(package.name, package)
    return package


def main(directory, baseline=None):
    if baseline is None:
        print(describe(directory).replace('"runtime": true}, ', '"runtime": true},\n'))  # a line for each member
        return 0
    breaks = list(griffe.find_breaking_changes(load(Path(baseline).read_text()), load(describe(directory))))
    for each in breaks:
        print(f"{each.obj.path}: {each.kind.value}: {each.old_value}")
    return bool(breaks)


sys.exit(main(*sys.argv[1:]))
