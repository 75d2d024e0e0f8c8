// SPDX-License-Identifier: MIT

package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"regfast"
)

const (
	maxCopies = 10_000
	maxAge    = time.Minute // of a copy; it bounds outdated reads if a timing assumption fails
)

//go:embed schema.sql
var schemaSQL string

const claimSQL = `
INSERT INTO carts (key, holder, version, claimed) VALUES (@key, @me, @random, now())
ON CONFLICT (key) DO UPDATE SET holder = @me, version = @random, claimed = now()
WHERE carts.holder = @me OR carts.claimed <= now() - @stale_for::interval
RETURNING data, version;`

const writeSQL = `
UPDATE carts SET data = @data, version = @random WHERE key = @key AND version = @version;`

// A row without data carries a claim, so it must outlive the copies of it.
const purgeSQL = `
DELETE FROM carts WHERE data IS NULL AND claimed < now() - interval '1 hour';`

var errClaimed = errors.New("another member has claimed the key; nothing was changed, so try again")

// A row is this process's copy of a row in the database.
type row struct {
	data    []byte
	version int64
	loaded  time.Time
}

// A store is a write-through cache of the table. Call get and update only within admitted requests.
type store struct {
	db     *pgxpool.Pool
	me     int64
	list   *freshness
	copies *lru.Cache[string, row]
	locks  [4096]sync.Mutex // by a hash of the key
}

func newStore(ctx context.Context, db *pgxpool.Pool, list *freshness) (*store, error) {
	if _, err := db.Exec(ctx, schemaSQL); err != nil {
		return nil, fmt.Errorf("cannot create the table; check PGHOST, PGUSER and PGDATABASE: %w", err)
	}
	copies, err := lru.New[string, row](maxCopies)
	return &store{db: db, me: rand.Int64(), list: list, copies: copies}, err
}

func (s *store) lock(key string) (unlock func()) {
	mu := &s.locks[crc32.ChecksumIEEE([]byte(key))%uint32(len(s.locks))]
	mu.Lock()
	return mu.Unlock
}

// load returns the copy if the key cannot have moved since it was loaded. Otherwise it claims the row.
func (s *store) load(ctx context.Context, key string) (row, error) {
	currentFor, staleFor := s.list.observe()
	if r, ok := s.copies.Get(key); ok && time.Since(r.loaded) < min(currentFor, maxAge) {
		return r, nil
	}
	r := row{loaded: time.Now()}
	args := pgx.NamedArgs{"key": key, "me": s.me, "random": rand.Int64(), "stale_for": staleFor}
	err := s.db.QueryRow(ctx, claimSQL, args).Scan(&r.data, &r.version)
	if errors.Is(err, pgx.ErrNoRows) {
		return row{}, errClaimed
	}
	if err != nil {
		return row{}, err
	}
	s.copies.Add(key, r)
	return r, nil
}

// get returns the data of a key, or nil. The caller must not modify it.
func (s *store) get(ctx context.Context, key string) ([]byte, error) {
	defer s.lock(key)()
	r, err := s.load(ctx, key)
	return r.data, err
}

// update commits the result of change, where nil deletes the data. change may be called several times, so it must have
// no side effects, and must not modify its argument. After an error of the database, the write may have been committed.
func (s *store) update(ctx context.Context, key string, change func([]byte) ([]byte, error)) error {
	defer s.lock(key)()
	for {
		old, err := s.load(ctx, key)
		if err != nil {
			return err
		}
		data, err := change(old.data)
		if err != nil {
			return err
		}
		s.copies.Remove(key) // unless the write succeeds, the copy may be outdated
		next := row{data: data, version: rand.Int64(), loaded: old.loaded}
		result, err := s.db.Exec(ctx, writeSQL, pgx.NamedArgs{"key": key, "data": data, "random": next.version, "version": old.version})
		if err != nil {
			return err
		}
		if result.RowsAffected() == 1 {
			s.copies.Add(key, next)
			return nil
		}
	}
}

// drop discards the copies of keys.
func (s *store) drop(keys regfast.Keys) {
	for _, key := range s.copies.Keys() {
		if keys.Includes(key) {
			s.copies.Remove(key)
		}
	}
}

// purge removes the rows that deletions and reads of unknown keys have left.
func (s *store) purge(ctx context.Context) error {
	_, err := s.db.Exec(ctx, purgeSQL)
	return err
}
