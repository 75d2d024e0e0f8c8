// SPDX-License-Identifier: MIT

package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"regfast"
)

const (
	maxCopies = 10_000
	maxAge    = time.Minute // of a copy; it bounds outdated reads if a timing assumption fails

	writeTimeout = 2 * time.Second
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

// Without claims, a load only reads, and the first write inserts the row.
const readSQL = `
SELECT data, version FROM carts WHERE key = @key;`

const insertSQL = `
INSERT INTO carts (key, data, holder, version, claimed) VALUES (@key, @data, @me, @random, now())
ON CONFLICT (key) DO NOTHING;`

// A row without data carries a claim, so it must outlive the copies of it.
const purgeSQL = `
DELETE FROM carts WHERE data IS NULL AND claimed < now() - interval '1 hour';`

var errClaimed = errors.New("another member has claimed the key; nothing was changed, so try again")

// A row is this process's copy of a row in the database.
type row struct {
	data    []byte
	version *int64 // It is nil if the table has no such row.
	loaded  time.Time
}

// A store is a write-through cache of the table. Call get and update only within admitted requests.
type store struct {
	db         *pgxpool.Pool
	me         int64
	list       *freshness
	copies     *lru.Cache[string, row]
	queues     keyQueues
	usesClaims bool
}

func newStore(ctx context.Context, db *pgxpool.Pool, list *freshness, usesClaims bool) (*store, error) {
	if _, err := db.Exec(ctx, schemaSQL); err != nil {
		return nil, fmt.Errorf("cannot create the table; check PGHOST, PGUSER and PGDATABASE: %w", err)
	}
	copies, err := lru.New[string, row](maxCopies)
	if err != nil {
		return nil, err
	}
	return &store{
		db:         db,
		me:         rand.Int64(),
		list:       list,
		copies:     copies,
		queues:     keyQueues{byKey: map[string]*keyQueue{}},
		usesClaims: usesClaims,
	}, nil
}

// load returns the copy if the key cannot have moved since it was loaded. Otherwise it claims or reads the row.
func (s *store) load(ctx context.Context, key string) (row, error) {
	currentFor, staleFor := s.list.observe()
	if r, ok := s.copies.Get(key); ok && time.Since(r.loaded) < min(currentFor, maxAge) {
		return r, nil
	}
	statement := readSQL
	if s.usesClaims {
		statement = claimSQL
	}
	r := row{loaded: time.Now()}
	args := pgx.NamedArgs{"key": key, "me": s.me, "random": rand.Int64(), "stale_for": staleFor}
	err := s.db.QueryRow(ctx, statement, args).Scan(&r.data, &r.version)
	hasNoRow := errors.Is(err, pgx.ErrNoRows)
	if hasNoRow && s.usesClaims {
		return row{}, errClaimed
	}
	if err != nil && !hasNoRow {
		return row{}, err
	}
	s.copies.Add(key, r)
	return r, nil
}

// save replaces the data of a row. It returns false if the database no longer has the old version.
func (s *store) save(ctx context.Context, key string, old row, data []byte) (bool, error) {
	statement := writeSQL
	if old.version == nil {
		statement = insertSQL
	}
	s.copies.Remove(key) // Unless the write succeeds, the copy may be outdated.
	version := rand.Int64()
	args := pgx.NamedArgs{"key": key, "data": data, "me": s.me, "random": version, "version": old.version}
	result, err := s.db.Exec(ctx, statement, args)
	if err != nil || result.RowsAffected() == 0 {
		return false, err
	}
	s.copies.Add(key, row{data: data, version: &version, loaded: old.loaded})
	return true, nil
}

// get returns the committed data of a key, or nil. The caller must not modify it.
func (s *store) get(ctx context.Context, key string) ([]byte, error) {
	queue, err := s.queues.enter(key)
	if err != nil {
		return nil, err
	}
	defer s.queues.leave(key)
	select {
	case queue.lock <- struct{}{}:
		defer queue.unlock()
		r, err := s.load(ctx, key)
		return r.data, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// update commits the result of change, where nil deletes the data. Updates that wait for the same key share one write.
// change may be called several times and by another goroutine, so it must have no side effects. Its error or panic fails
// only this update. After an error of the database, the write may have been committed.
//
// If ctx ends before the write has begun, nothing is changed. Afterwards, update waits up to writeTimeout for the result.
func (s *store) update(ctx context.Context, key string, change func([]byte) ([]byte, error)) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	queue, err := s.queues.enter(key)
	if err != nil {
		return err
	}
	defer s.queues.leave(key)
	pending := &pendingUpdate{change: change, done: make(chan struct{})}
	queue.add(pending)
	select {
	case queue.lock <- struct{}{}:
		// A request writes for the others, because its admission keeps the key from moving meanwhile.
		defer queue.unlock()
		batch := queue.takeWith(pending)
		s.complete(ctx, key, batch)
	case <-ctx.Done():
		wasWithdrawn := queue.withdraw(pending)
		if wasWithdrawn {
			return ctx.Err()
		}
	case <-pending.done:
	}
	<-pending.done
	return pending.err
}

// complete gives each update its result. It ignores the end of ctx, which concerns only one of the callers.
func (s *store) complete(ctx context.Context, key string, batch []*pendingUpdate) {
	if len(batch) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout)
	defer cancel()
	err := errors.New("the write has panicked") // It remains only if commit does not return.
	defer func() {
		for _, pending := range batch {
			// This replaces an update's own error too, which may rest on changes that were never committed.
			if err != nil {
				pending.err = err
			}
			close(pending.done)
		}
	}()
	err = s.commit(ctx, key, batch)
}

// commit applies the updates in their order. It starts again if another process has changed the row, but never after an error.
func (s *store) commit(ctx context.Context, key string, batch []*pendingUpdate) error {
	for {
		old, err := s.load(ctx, key)
		if err != nil {
			return err
		}
		data := old.data
		hasChanged := false
		for _, pending := range batch {
			next, err := pending.apply(data)
			pending.err = err
			if err == nil {
				data = next
				hasChanged = true
			}
		}
		if !hasChanged {
			return nil
		}
		isSaved, err := s.save(ctx, key, old, data)
		if isSaved || err != nil {
			return err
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
