# SPDX-License-Identifier: MIT
"""Keeps reminders in memory, and saves them in a file when the whole group stops:

    HANDOVER_SECRET=... python3 reminders.py r1 10.0.3.7:8080 10.0.0.1:9800 /var/lib/reminders/saved

PUT /KEY?SECONDS sets a reminder, which is printed after that time. GET /KEY shows it, DELETE /KEY removes it, and GET / is
for a readiness probe. Give each member its own file, and follow "Stop the whole group" in docs/guides/state.md.
It needs the packages uvicorn and sortedcontainers.
"""

import asyncio
import json
import logging
import os
import sys
import time
from pathlib import Path

import uvicorn

import regfast

GROUP = "reminders"
member_id, addr, registries, path = sys.argv[1:]
saved_file = Path(path)
refusal_file = Path(f"{path}.refused")


def remind(key, _reminder):
    os.write(sys.stdout.fileno(), b"reminder %s\n" % key)
    return {"due": None}


reminders = regfast.Map(
    encode=lambda reminder: json.dumps(reminder).encode(),
    decode=json.loads,
    due=lambda reminder: reminder["due"],
    on_due=remind,
)
state = regfast.Exclusive(map=reminders, secret=os.environ.get("HANDOVER_SECRET"))
may_serve = asyncio.Event()


# ---- saving and restoring ----


def sync_directory():
    descriptor = os.open(saved_file.parent, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def write(new_file, entries):
    with new_file.open("w") as file:
        for entry in entries:
            key = entry.key.decode(errors="surrogateescape")
            print(json.dumps({"key": key, "value": entry.value, "in_doubt": entry.in_doubt}), file=file)
        file.flush()
        os.fsync(file.fileno())


def save_remaining():
    entries = []
    try:
        for entry in reminders.remaining():
            entries.append(entry)
    finally:  # If a value cannot be decoded, its exception follows all other values.
        save(entries)


def save(entries):
    if not entries:
        return
    new_file = Path(f"{path}.new-{time.time_ns()}")
    while True:
        try:
            write(new_file, entries)
            break
        except OSError as error:
            logging.error("retrying to write %s, because this process has the only copy: %s", new_file, error)
            time.sleep(1)
    try:
        os.link(new_file, saved_file)  # Unlike a rename, this never replaces a file.
    except FileExistsError:
        refuse(f"{new_file} has further values")
    new_file.unlink()
    sync_directory()
    logging.info("saved %d values in %s", len(entries), saved_file)


def refuse(reason):
    """Leaves a note, because a later start could not tell that the saved values may be outdated."""
    refusal_file.write_text(reason)
    sync_directory()
    raise RuntimeError(
        f"{saved_file} is kept but not restored, because {reason}; stop all members, merge or discard their files, "
        f"delete {refusal_file}, and start this member alone"
    )


def check_alone():
    with regfast.Client(registries) as client:
        members = client.members(GROUP)
    gone = regfast.MemberState.LEFT, regfast.MemberState.FAILED
    others = [member.id for member in members if member.id != member_id and member.state not in gone]
    if others or state.status.transfers_received > 0:
        refuse("the group already had other members")


def load():
    """Returns the entries to restore, or None if there is no file."""
    if refusal_file.exists():
        refuse(refusal_file.read_text())
    for file in saved_file.parent.iterdir():  # This also finds a missing directory before there are values to save.
        if file.name.startswith(f"{saved_file.name}.new-"):
            raise RuntimeError(f"{file} is from an unfinished save; put its whole lines in {saved_file}, and delete it")
    if not saved_file.exists():
        return None
    with saved_file.open() as file:
        entries = [json.loads(line) for line in file]
    if any(entry["in_doubt"] for entry in entries):
        refuse("some of its values are in doubt")
    return entries


def restore(entries):
    check_alone()
    try:
        for entry in entries:
            reminders.update(entry["key"], lambda _, entry=entry: entry["value"])
    except regfast.Error as error:
        refuse(f"restoring has failed halfway: {error}")
    # This precedes the first request, so that no crash can bring back a value that has been changed or deleted.
    saved_file.replace(f"{path}.restored")
    sync_directory()
    logging.info("restored %d values", len(entries))


# ---- serving ----


def is_ready():
    try:
        state.check_ready()
    except regfast.Error:
        return False
    return True


async def answer(scope):
    key = regfast.key_from_path(scope)
    if not may_serve.is_set():
        return 503, "restoring"
    if not key:
        return (200, "ready") if is_ready() else (503, "not ready")
    if scope["method"] == "DELETE":
        await reminders.adelete(key)
        return 200, "deleted"
    if scope["method"] != "PUT":
        return 200, json.dumps(await reminders.aget(key))
    seconds = scope["query_string"]
    if not seconds.isdigit():
        return 400, "expected /KEY?SECONDS"
    return 200, json.dumps(await reminders.aupdate(key, lambda _: {"due": time.time() + int(seconds)}))


async def serve(scope, receive, send):
    status, text = await answer(scope)
    await send({"type": "http.response.start", "status": status})
    await send({"type": "http.response.body", "body": f"{text}\n".encode()})


class Server(uvicorn.Server):
    async def main_loop(self):
        entries = load()
        registration = regfast.register(
            GROUP, id=member_id, addr=addr, registries=registries, exclusive=state, timeout=0
        )
        try:
            async with registration:
                await self.restore_and_serve(entries)
        finally:  # Values also remain if leaving has raised StateLostError.
            save_remaining()

    async def restore_and_serve(self, entries):
        if entries is not None:
            while not is_ready():
                if self.should_exit:
                    return
                await asyncio.sleep(0.1)
            await asyncio.to_thread(restore, entries)
            entries.clear()
        may_serve.set()
        await super().main_loop()


logging.basicConfig(level=logging.INFO)
host, port = addr.rsplit(":", 1)
app = regfast.ASGIMiddleware(serve, exclusive=state, key=regfast.key_from_path)
Server(uvicorn.Config(app, host=host, port=int(port), lifespan="off", log_level="warning")).run()
