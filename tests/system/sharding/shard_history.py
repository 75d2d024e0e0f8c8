# SPDX-License-Identifier: MIT
"""Checks the history of the shard example's counters.

Each update adds a random 40-bit amount, and is confirmed with the sum. So it names its predecessor, and the updates that
count form one chain from the final value back to 0.
"""

import collections
import itertools
from typing import NamedTuple


class Operation(NamedTuple):
    key: str
    amount: int | None  # None: a read of the owner's copy
    result: int | None  # None: the outcome is unknown
    began: float
    ended: float


def new_amount(random):
    return random.randrange(1 << 39, 1 << 40)


def subsets(operations):
    return itertools.chain.from_iterable(itertools.combinations(operations, size) for size in range(5))


def total(operations):
    return sum(operation.amount for operation in operations)


def check_key(operations, final):
    updates = [operation for operation in operations if operation.amount]
    unknown = [update for update in updates if update.result is None]
    confirmed = [update for update in updates if update.result is not None]
    by_result = {update.result: update for update in confirmed}
    by_amount = {update.amount: update for update in updates}
    chain, values, value = [], {0}, final
    while value > 0:
        values.add(value)
        if value in by_result:
            chain.append(by_result[value])
            value -= chain[-1].amount
            continue
        # Updates without a reply fill the gap to a confirmed value.
        below = sorted((result for result in (0, *by_result) if result < value), reverse=True)
        sums = {total(subset): subset for subset in subsets(unknown)}
        if subset := next((sums[value - result] for result in below if value - result in sums), None):
            values.update(value - total(part) for part in subsets(subset))
            unknown = [update for update in unknown if update not in subset]
            value -= total(subset)
        else:
            again = by_amount.get(value - below[0])
            yield ("applied twice", again) if again else ("unexplained", (operations[0].key, value))
            value = below[0]
    yield from (("lost", update) for update in set(confirmed) - set(chain))

    first_end = float("inf")  # among the updates that are later in the chain
    for update in chain:
        if first_end < update.began:
            yield "out of order", update
        first_end = min(first_end, update.ended)
    yield from (
        ("never stored", read)
        for read in operations
        if read.amount is None and read.result is not None and read.result not in values
    )


def check(operations, finals):
    """Returns {kind of violation: [operation]}. `finals` has each key's value after all operations have ended."""
    violations = collections.defaultdict(list)
    for key, final in finals.items():
        for kind, what in check_key([operation for operation in operations if operation.key == key], final):
            violations[kind].append(what)
    return dict(violations)
