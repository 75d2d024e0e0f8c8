# SPDX-License-Identifier: MIT
"""Starts a member with regfast.saving, adds values to its map, prints all values, and stops:

    map_member.py DIRECTORY HOST:PORT REGISTRY VALUES

VALUES and the output are JSON objects whose keys and values are hexadecimal.
"""

import asyncio
import json
import socket
import sys

import regfast
from regfast import saving

directory, addr, registries, added = sys.argv[1:]
values = regfast.Map(encode=bytes, decode=bytes)
state = regfast.Exclusive(map=values, secret="a secret of the tests")
app = regfast.ASGIMiddleware(None, exclusive=state, key=regfast.key_from_path)
options = {"id": "m1", "addr": addr, "registries": registries, "exclusive": state}


async def main():
    async with saving.register("saved", directory=directory, should_stop=lambda: False, **options):
        for key, value in json.loads(added).items():
            await values.aupdate(bytes.fromhex(key), lambda _, value=value: bytes.fromhex(value))
        print(json.dumps({key.hex(): (await values.aget(key)).hex() for key in sorted(values.keys())}))


host, port = addr.split(":")
with socket.create_server((host, int(port))):
    asyncio.run(main())
