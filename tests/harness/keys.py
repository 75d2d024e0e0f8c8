# SPDX-License-Identifier: MIT
"""Gossip keys."""

import base64
import hashlib
import json
import re


def fingerprint(key):
    return hashlib.sha256(base64.b64decode(key)).hexdigest()[:16]


def write_keyring(path, content, mode=0o600):
    """A keyring file from a text, or from a list of keys with the primary key first."""
    path.write_text(content if isinstance(content, str) else json.dumps(content))
    path.chmod(mode)
    return path


def key_on_input(arguments):
    """Returns the arguments of `regfast keyring` with "-" in place of a key, and its standard input."""
    key = next((argument for argument in arguments if re.fullmatch(r"[\w+/=]{24,44}", str(argument))), "")
    return ["-" if argument == key else argument for argument in arguments], key + "\n"
