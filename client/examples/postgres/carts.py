# SPDX-License-Identifier: MIT
"""Keeps shopping carts in PostgreSQL, and caches each at its owner:

    HANDOVER_SECRET=... python3 carts.py c1 10.0.3.7:8080 10.0.0.1:9800,10.0.0.2:9800

GET /carts/KEY returns a cart, POST adds the body as a line, and DELETE removes the cart. GET /ready is for a readiness probe.
The variables PGHOST, PGUSER, PGPASSWORD and PGDATABASE name the database. CLAIMS=off turns claims off; see
docs/guides/fencing.md. It needs the packages cachetools, fastapi, psycopg, psycopg-pool and uvicorn.
"""

import asyncio
import contextlib
import datetime
import logging
import os
import re
import secrets
import signal
import sys

import fastapi
import psycopg
import psycopg_pool
import uvicorn
from fastapi.responses import PlainTextResponse
from stored_map import TIMEOUT_S, RefusedError, StoredMap, new_version

import regfast

GROUP = "carts"
MAX_CART_SIZE = 16 << 10
PURGE_INTERVAL_S = 3600

SCHEMA = """
SELECT pg_advisory_xact_lock(hashtext('carts')); -- members may start at the same time

CREATE TABLE IF NOT EXISTS carts (
    key     text PRIMARY KEY,
    data    bytea,               -- NULL if the cart does not exist
    version bigint NOT NULL,     -- random; every writer must change it
    holder  bigint NOT NULL,     -- the process that claimed the row last
    claimed timestamptz NOT NULL -- when it did
);
"""

CLAIM_SQL = """
INSERT INTO carts (key, holder, version, claimed) VALUES (%(key)s, %(me)s, %(random)s, now())
ON CONFLICT (key) DO UPDATE SET holder = %(me)s, version = %(random)s, claimed = now()
WHERE carts.holder = %(me)s OR carts.claimed <= now() - %(stale_for)s::interval
RETURNING data, version;"""

WRITE_SQL = """
UPDATE carts SET data = %(data)s, version = %(random)s WHERE key = %(key)s AND version = %(version)s;"""

# Without claims, a load only reads, and the first write inserts the row.
READ_SQL = """
SELECT data, version FROM carts WHERE key = %(key)s;"""

INSERT_SQL = """
INSERT INTO carts (key, data, holder, version, claimed) VALUES (%(key)s, %(data)s, %(me)s, %(random)s, now())
ON CONFLICT (key) DO NOTHING;"""

# A row without data carries a claim, so it must outlive the copies of it.
PURGE_SQL = """
DELETE FROM carts WHERE data IS NULL AND claimed < now() - interval '1 hour';"""


class Table:
    """The functions that a StoredMap needs. Either `claim` or `read` serves as its `load`."""

    def __init__(self, pool):
        self._pool = pool
        self._me = secrets.randbits(63)
        self._cleanups = set()

    @contextlib.asynccontextmanager
    async def _connection(self):
        """Like pool.connection(), which in psycopg-pool 3.1.7 loses a connection whenever a waiting caller is canceled."""
        request = asyncio.create_task(self._pool.getconn(TIMEOUT_S))
        try:
            connection = await asyncio.shield(request)
            yield connection
            await connection.commit()
        finally:
            cleanup = asyncio.create_task(self._give_back(request))
            self._cleanups.add(cleanup)
            cleanup.add_done_callback(self._cleanups.discard)

    async def _give_back(self, request):
        with contextlib.suppress(psycopg_pool.PoolTimeout, psycopg_pool.PoolClosed):
            await self._pool.putconn(await request)

    async def execute(self, statement, **parameters):
        """Returns the number of affected rows, after the commit."""
        async with self._connection() as connection:
            cursor = await connection.execute(statement, parameters or None)
            return cursor.rowcount

    async def _fetch(self, statement, **parameters):
        async with self._connection() as connection:
            cursor = await connection.execute(statement, parameters)
            return await cursor.fetchone()

    async def claim(self, key, stale_for):
        interval = datetime.timedelta(seconds=stale_for)
        row = await self._fetch(CLAIM_SQL, key=key, me=self._me, random=new_version(), stale_for=interval)
        if row is None:
            raise RefusedError(f"another member has claimed the key {key!r}; try again")
        return row

    async def read(self, key, stale_for):
        row = await self._fetch(READ_SQL, key=key)
        return row or (None, None)

    async def save(self, key, old_version, version, data):
        statement = INSERT_SQL if old_version is None else WRITE_SQL
        count = await self.execute(statement, key=key, data=data, me=self._me, random=version, version=old_version)
        return count == 1

    async def keep_purging(self):
        """Removes the rows that deletions and claims of unknown keys have left."""
        while True:
            try:
                await self.execute(PURGE_SQL)
            except psycopg.Error as error:
                logging.warning("cannot purge deleted carts: %s", error)
            await asyncio.sleep(PURGE_INTERVAL_S)


def key_of(scope):
    """The middleware answers a ValueError with the status 400, so no handler gets a key that was not admitted."""
    path = regfast.key_from_path(scope)
    if not path.startswith("carts/"):
        return None
    key = path.removeprefix("carts/")
    if not re.fullmatch(r"[\w-]{1,64}", key, re.ASCII):
        raise ValueError("expected /carts/KEY, with 1 to 64 letters, digits or _-")
    return key


def check_size(cart):
    if len(cart) > MAX_CART_SIZE:
        raise fastapi.HTTPException(413, f"a cart may have at most {MAX_CART_SIZE} bytes")


def with_item(cart, item):
    cart = (cart or b"") + item + b"\n"
    check_size(cart)
    return cart


def create_app(carts, state):
    app = fastapi.FastAPI(default_response_class=PlainTextResponse)
    app.add_middleware(regfast.ASGIMiddleware, exclusive=state, key=key_of)

    @app.get("/carts/{key}")
    async def get(key: str):
        return PlainTextResponse(await carts.get(key))

    @app.post("/carts/{key}")
    async def add(key: str, request: fastapi.Request):
        item = b""
        async for chunk in request.stream():
            item += chunk
            check_size(item)
        await carts.update(key, lambda cart: with_item(cart, item))

    @app.delete("/carts/{key}")
    async def delete(key: str):
        await carts.update(key, lambda cart: regfast.DELETE)

    @app.get("/ready")
    async def ready():
        try:
            state.check_ready()
        except regfast.Error as error:
            raise fastapi.HTTPException(503, str(error)) from error

    @app.exception_handler(RefusedError)
    async def refuse(request, error):
        return PlainTextResponse(f"nothing was changed: {error}", 503)

    @app.exception_handler(psycopg.Error)
    @app.exception_handler(TimeoutError)
    async def fail(request, error):
        logging.error("the database has failed: %r", error)
        return PlainTextResponse("the database has failed; a write may or may not have been committed", 500)

    return app


async def serve(watch, member_id, addr, registries):
    pool = psycopg_pool.AsyncConnectionPool(kwargs={"autocommit": True}, open=False)
    async with pool:
        await pool.wait()
        table = Table(pool)
        await table.execute(SCHEMA)
        load = table.read if os.environ.get("CLAIMS") == "off" else table.claim
        carts = StoredMap(watch, load=load, save=table.save, encode=bytes, decode=bytes)
        state = regfast.Exclusive(drop=carts.drop, conflict=carts.conflict, secret=os.environ.get("HANDOVER_SECRET"))

        class Server(uvicorn.Server):
            async def main_loop(self):  # The port is open from before this call until after it.
                async with regfast.register(
                    GROUP, id=member_id, addr=addr, registries=registries, ttl=10, exclusive=state
                ):
                    await super().main_loop()

        host, port = addr.rsplit(":", 1)
        app = create_app(carts, state)
        config = uvicorn.Config(app, host=host, port=int(port), log_level="warning", timeout_keep_alive=120)
        tasks = [asyncio.create_task(carts.follow_members()), asyncio.create_task(table.keep_purging())]
        try:
            await Server(config).serve()
        finally:
            for task in tasks:
                task.cancel()


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit("usage: carts.py ID HOST:PORT REGISTRY:9800[,...]")
    # After a clean stop, uvicorn raises the signal again, which would end the process before it has closed its pool.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    # Entering the watch itself would wait for a first copy of the group, which the map does not need.
    with contextlib.closing(regfast.watch(GROUP, registries=sys.argv[3])) as group_watch:
        asyncio.run(serve(group_watch, *sys.argv[1:]))
