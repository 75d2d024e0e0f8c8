# SPDX-License-Identifier: MIT
"""These tests need a database. On Debian, "pg_virtualenv python3 test_stored_map.py" starts a temporary one."""

import asyncio
import itertools
import secrets
import time
import types
import unittest
from unittest import mock

import psycopg_pool
import stored_map
from carts import SCHEMA, Table
from stored_map import RefusedError, StoredMap

import regfast


def appending(data):
    return lambda value: (value or bytearray()) + data


def fail_halfway(value):
    value.clear()
    raise ValueError("a bug")


class StoredMapTest(unittest.IsolatedAsyncioTestCase):
    """Each test begins while the write of b"a" waits for a permit, so that further updates line up behind it."""

    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        self.enterContext(mock.patch.multiple(stored_map, TIMEOUT_S=60, MAX_PAUSE_S=30))  # The machine may be busy.
        self.enterContext(mock.patch("carts.TIMEOUT_S", 60))
        self.pool = psycopg_pool.AsyncConnectionPool(min_size=1, kwargs={"autocommit": True}, open=False)
        await self.enterAsyncContext(self.pool)
        self.table = Table(self.pool)
        await self.table.execute(SCHEMA)
        self.key = secrets.token_hex()
        self.writes = asyncio.Queue()
        self.permits = asyncio.Semaphore(0)
        self.error_after_commit = None
        self.map = self.open_map(self.table, self.save)
        other_table = Table(self.pool)
        self.other_map = self.open_map(other_table, other_table.save)
        (self.first,) = await self.enqueue(appending(b"a"))
        await self.writes.get()

    async def asyncTearDown(self):
        self.assertEqual(self.map._queues, {})

    def open_map(self, table, save):
        watch = types.SimpleNamespace(status=types.SimpleNamespace(state=regfast.WatchState.LIVE))
        return StoredMap(watch, load=table.claim, save=save, encode=bytes, decode=bytearray)

    async def save(self, key, old_version, version, data):
        self.writes.put_nowait(data)
        await self.permits.acquire()
        is_saved = await self.table.save(key, old_version, version, data)
        if self.error_after_commit is not None:
            raise self.error_after_commit
        return is_saved

    async def enqueue(self, *changes):
        tasks = [asyncio.create_task(self.map.update(self.key, change)) for change in changes]
        await asyncio.sleep(0)
        return tasks

    async def expect_next_write(self, data):
        self.permits.release()
        self.assertEqual(await asyncio.wait_for(self.writes.get(), 60), data)

    async def finish(self, tasks, results, stored):
        self.permits.release()
        outcomes = await asyncio.gather(*tasks, return_exceptions=True)
        self.assertEqual([type(one) if isinstance(one, BaseException) else one for one in outcomes], results)
        self.assertTrue(self.writes.empty())
        self.assertEqual(await self.map.get(self.key), stored)
        self.assertEqual((await self.table.read(self.key, 0))[0], stored)

    async def test_updates_share_a_write_but_not_their_failures(self):
        tasks = await self.enqueue(appending(b"b"), fail_halfway, lambda value: value.append(1), appending(b"c"))
        await self.expect_next_write(b"abc")
        self.assertFalse(any(task.done() for task in tasks))
        await self.finish(tasks, [b"ab", ValueError, TypeError, b"abc"], b"abc")

    async def test_cancellation_withdraws_an_update_only_before_its_write(self):
        withdrawn, writer, last = await self.enqueue(appending(b"x"), appending(b"b"), appending(b"c"))
        withdrawn.cancel()
        await self.expect_next_write(b"abc")
        for _ in range(3):
            writer.cancel()
            await asyncio.sleep(0)
        self.assertFalse(writer.done(), "the key could move during the write")
        await self.finish([withdrawn, writer, last], [asyncio.CancelledError, asyncio.CancelledError, b"abc"], b"abc")

    async def test_a_lost_condition_repeats_all_updates(self):
        tasks = await self.enqueue(appending(b"b"), appending(b"c"))
        await self.expect_next_write(b"abc")
        await self.other_map.update(self.key, lambda value: regfast.DELETE)
        await self.expect_next_write(b"bc")
        await self.finish(tasks, [b"b", b"bc"], b"bc")

    async def test_an_ambiguous_commit_fails_all_updates_and_is_not_repeated(self):
        tasks = await self.enqueue(appending(b"b"), fail_halfway)
        await self.expect_next_write(b"ab")
        self.error_after_commit = ConnectionError()
        await self.finish(tasks, [ConnectionError, ConnectionError], b"ab")

    async def test_an_interrupted_write_is_not_acknowledged(self):
        self.error_after_commit = asyncio.CancelledError()
        await self.finish([self.first], [RuntimeError], b"a")

    async def test_a_write_without_an_answer_times_out(self):
        await self.finish([self.first], [b"a"], b"a")
        with mock.patch.object(stored_map, "TIMEOUT_S", 0.01), self.assertRaises(TimeoutError):
            await self.map.update(self.key, appending(b"b"))
        self.assertEqual(await self.map.get(self.key), b"a")

    async def test_a_canceled_statement_costs_the_pool_no_connection(self):
        async with self.pool.connection():
            with self.assertRaises(TimeoutError):
                await asyncio.wait_for(self.table.read(self.key, 0), 0.05)
        with self.assertRaises(TimeoutError):
            await asyncio.wait_for(self.table.execute("SELECT pg_sleep(5)"), 0.05)
        await self.finish([self.first], [b"a"], b"a")

    async def test_too_many_requests_for_a_key_are_refused(self):
        with mock.patch.object(stored_map, "MAX_REQUESTS_PER_KEY", 2):
            tasks = await self.enqueue(appending(b"b"), appending(b"c"))
        await self.expect_next_write(b"ab")
        await self.finish(tasks, [b"ab", RefusedError], b"ab")

    async def test_a_copy_is_used_until_it_is_dropped(self):
        await self.finish([self.first], [b"a"], b"a")
        await self.other_map.update(self.key, appending(b"b"))
        self.assertEqual(await self.map.get(self.key), b"a")
        self.map.drop(regfast.Keys.of(self.key))
        self.assertEqual(await self.map.get(self.key), b"ab")

    async def test_a_copy_is_used_although_the_thread_is_preempted(self):
        await self.finish([self.first], [b"a"], b"a")
        await self.other_map.update(self.key, appending(b"b"))
        readings = itertools.count(time.monotonic(), 10)
        with mock.patch.object(stored_map, "time", types.SimpleNamespace(monotonic=readings.__next__)):
            self.assertEqual(await self.map.get(self.key), b"a")

    async def test_a_member_does_not_take_a_row_back_after_a_pause(self):
        await self.finish([self.first], [b"a"], b"a")
        await self.other_map.update(self.key, appending(b"b"))
        later = types.SimpleNamespace(monotonic=lambda: time.monotonic() + 40)
        with mock.patch.object(stored_map, "time", later), self.assertRaises(RefusedError):
            await self.map.get(self.key)


if __name__ == "__main__":
    unittest.main()
