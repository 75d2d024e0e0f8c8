// SPDX-License-Identifier: MIT

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"regfast"
)

const (
	group          = "carts"
	maxCartSize    = 16 << 10
	purgeInterval  = time.Hour
	requestTimeout = 2 * time.Second // Together with writeTimeout it is well below the TTL, so that no request outlives the member's keys.
)

var (
	cartPath = regexp.MustCompile(`^/carts/([\w-]{1,64})$`)
	errFull  = fmt.Errorf("a cart may have at most %d bytes", maxCartSize)
)

func keyOf(r *http.Request) string {
	if match := cartPath.FindStringSubmatch(r.URL.Path); match != nil {
		return match[1]
	}
	return ""
}

// serveCart returns a cart for GET, adds the body as a line for POST, and removes the cart for DELETE.
func (s *store) serveCart(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	key := keyOf(r)
	item, err := io.ReadAll(io.LimitReader(r.Body, maxCartSize))
	if key == "" || err != nil {
		http.Error(w, "expected a complete request for /carts/KEY, with 1 to 64 letters, digits or _-", http.StatusBadRequest)
		return
	}
	var cart []byte
	switch r.Method {
	case http.MethodGet:
		cart, err = s.get(ctx, key)
	case http.MethodPost:
		err = s.update(ctx, key, func(old []byte) ([]byte, error) {
			if len(old)+len(item) >= maxCartSize {
				return nil, errFull
			}
			return slices.Concat(old, item, []byte("\n")), nil
		})
	case http.MethodDelete:
		err = s.update(ctx, key, func([]byte) ([]byte, error) { return nil, nil })
	default:
		w.Header().Set("Allow", "GET, POST, DELETE")
		http.Error(w, "expected GET, POST or DELETE", http.StatusMethodNotAllowed)
		return
	}
	reply(w, cart, err)
}

func reply(w http.ResponseWriter, cart []byte, err error) {
	switch {
	case err == nil:
		w.Header().Set("Content-Type", "text/plain")
		w.Write(cart)
	case errors.Is(err, errFull):
		http.Error(w, err.Error(), http.StatusRequestEntityTooLarge)
	case errors.Is(err, errClaimed), errors.Is(err, errBusy):
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	default:
		log.Print(err)
		http.Error(w, "the database has failed; a write may or may not have been committed", http.StatusInternalServerError)
	}
}

func every(ctx context.Context, interval time.Duration, do func()) {
	for {
		do()
		select {
		case <-time.After(interval):
		case <-ctx.Done():
			return
		}
	}
}

// serve runs a member until stopping ends.
func serve(stopping context.Context, client *regfast.Client, db *pgxpool.Pool, id string, listener net.Listener) error {
	watch, err := client.Watch(group)
	if err != nil {
		return err
	}
	defer watch.Close()
	carts, err := newStore(stopping, db, &freshness{state: watch.State}, os.Getenv("CLAIMS") != "off")
	if err != nil {
		return err
	}
	running, stop := context.WithCancel(context.Background())
	defer stop()
	go every(running, observeInterval, func() { carts.list.observe() })
	go every(running, purgeInterval, func() {
		if err := carts.purge(running); err != nil {
			log.Print("cannot purge deleted carts: ", err)
		}
	})

	member, err := client.Register(regfast.Service{
		Group: group, ID: id, Addr: listener.Addr().String(), TTL: 10 * time.Second,
		Exclusive: &regfast.Exclusive{
			Drop:     carts.drop,
			Conflict: func(keys regfast.Keys, _ string) { carts.drop(keys) },
			Secret:   os.Getenv("HANDOVER_SECRET"),
		},
	})
	if err != nil {
		return err
	}
	routes := http.NewServeMux()
	routes.HandleFunc("/carts/", carts.serveCart)
	routes.HandleFunc("/ready", func(w http.ResponseWriter, _ *http.Request) {
		if member.Ready() != nil {
			http.Error(w, "this member does not have its keys; see its log", http.StatusServiceUnavailable)
		}
	})
	server := http.Server{Handler: regfast.Middleware(member, keyOf, routes), ReadHeaderTimeout: 10 * time.Second}
	go server.Serve(listener)
	<-stopping.Done()
	return errors.Join(member.Shutdown(running), server.Shutdown(running))
}
