// SPDX-License-Identifier: MIT

// A service that keeps shopping carts in PostgreSQL, and caches each at its owner. docs/guides/fencing.md explains why
// it loses no acknowledged write. The variables PGHOST, PGUSER, PGPASSWORD and PGDATABASE name the database.
// CLAIMS=off turns claims off.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"regfast"
)

var errUsage = errors.New("usage: carts REGISTRY:9800[,...] {serve ID HOST:PORT | get KEY | add KEY ITEM | delete KEY}")

// call sends a request to the owner of a cart, and copies the reply to out.
func call(client *regfast.Client, method, key, item string, out io.Writer) error {
	watch, err := client.Watch(group)
	if err != nil {
		return err
	}
	defer watch.Close()
	request, err := http.NewRequest(method, "http://"+group+"/carts/"+url.PathEscape(key), strings.NewReader(item))
	if err != nil {
		return err
	}
	owners := http.Client{Transport: &regfast.Transport{Watch: watch, Key: keyOf}, Timeout: 30 * time.Second}
	defer owners.CloseIdleConnections()
	response, err := owners.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(response.Body)
		return fmt.Errorf("%s: %s", response.Status, reason)
	}
	_, err = io.Copy(out, response.Body)
	return err
}

func listenAndServe(client *regfast.Client, id, addr string) error {
	stopping, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	db, err := pgxpool.New(stopping, "")
	if err != nil {
		return err
	}
	defer db.Close()
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	return serve(stopping, client, db, id, listener)
}

func run(registries, command string, args []string) error {
	client, err := regfast.NewClient(registries, nil)
	if err != nil {
		return err
	}
	defer client.Close()
	switch {
	case command == "serve" && len(args) == 2:
		return listenAndServe(client, args[0], args[1])
	case command == "get" && len(args) == 1:
		return call(client, http.MethodGet, args[0], "", os.Stdout)
	case command == "add" && len(args) == 2:
		return call(client, http.MethodPost, args[0], args[1], os.Stdout)
	case command == "delete" && len(args) == 1:
		return call(client, http.MethodDelete, args[0], "", os.Stdout)
	}
	return errUsage
}

func main() {
	if len(os.Args) < 3 {
		log.Fatal(errUsage)
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		log.Fatal(err)
	}
}
