-- SPDX-License-Identifier: MIT
SELECT pg_advisory_xact_lock(hashtext('carts')); -- members may start at the same time

CREATE TABLE IF NOT EXISTS carts (
    key     text PRIMARY KEY,
    data    bytea,               -- NULL if the cart does not exist
    version bigint NOT NULL,     -- random; every writer must change it
    holder  bigint NOT NULL,     -- the process that claimed the row last
    claimed timestamptz NOT NULL -- when it did
);
