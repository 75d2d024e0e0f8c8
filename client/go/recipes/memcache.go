// SPDX-License-Identifier: MIT

package recipes

import (
	"context"
	"net"

	"github.com/bradfitz/gomemcache/memcache"

	"regfast"
)

// NewMemcache returns a client that sends each key to its owner.
func NewMemcache(watch *regfast.Watch) *memcache.Client {
	return memcache.NewFromSelector(selector{watch})
}

type selector struct{ watch *regfast.Watch }

func (s selector) PickServer(key string) (net.Addr, error) {
	owner, err := s.watch.Match(context.Background(), key)
	return tcpAddr(owner.Addr), err
}

// Each serves Ping and FlushAll.
func (s selector) Each(visit func(net.Addr) error) error {
	snapshot := s.watch.Snapshot()
	if snapshot == nil {
		return memcache.ErrNoServers
	}
	for _, m := range snapshot.Members {
		if !m.InRing {
			continue
		}
		if err := visit(tcpAddr(m.Addr)); err != nil {
			return err
		}
	}
	return nil
}

// A tcpAddr is comparable, so GetMulti sends one request to each server.
type tcpAddr string

func (tcpAddr) Network() string  { return "tcp" }
func (a tcpAddr) String() string { return string(a) }
