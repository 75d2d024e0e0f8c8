// SPDX-License-Identifier: MIT

package recipes_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/bradfitz/gomemcache/memcache"
	"github.com/golang/groupcache"
	"github.com/redis/go-redis/v9"

	"regfast"
	. "regfast/internal/registrytest"
	"regfast/recipes"
)

const port = "18080"

// TestMain is also a member with groupcache, which allows only one set of peers in a process.
func TestMain(m *testing.M) {
	if len(os.Args) != 5 || os.Args[1] != "peer" {
		m.Run()
		return
	}
	registry, id, addr := os.Args[2], os.Args[3], os.Args[4]
	listener := Must(net.Listen("tcp", addr))
	member := Must(Must(regfast.NewClient(registry, nil)).Register(regfast.Service{Group: "web", ID: id, Addr: addr}))
	http.Handle("/groupcache", Must(recipes.UsePeers("web", member)))
	cache := groupcache.NewGroup("loaders", 1<<20, groupcache.GetterFunc(func(_ context.Context, key string, sink groupcache.Sink) error {
		return sink.SetString(id + key)
	}))
	http.HandleFunc("/get", func(w http.ResponseWriter, r *http.Request) {
		var value string
		Check(cache.Get(r.Context(), r.FormValue("key"), groupcache.StringSink(&value)))
		fmt.Fprint(w, value)
	})
	http.HandleFunc("/digest", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, Must(Must(member.Watch()).Next(r.Context(), nil)).Digest)
	})
	log.Fatal(http.Serve(listener, nil))
}

// run starts a server, and waits until it listens. The result kills it.
func run(t *testing.T, addr, program string, args ...string) (kill func()) {
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.SysProcAttr = t.TempDir(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	Check(cmd.Start())
	kill = func() {
		cmd.Process.Kill()
		cmd.Wait()
	}
	t.Cleanup(kill)
	Until(t, program+" listens", func() bool {
		conn, err := net.Dial("tcp", addr)
		return err == nil && conn.Close() == nil
	})
	return kill
}

// changeMembers calls check with two members, after a third has joined, and after one has crashed.
// The keys are new each time, and owners has the answers of a registry for them.
func changeMembers(t *testing.T, client *regfast.Client, start func(id, ip string) (crash func()),
	check func(keys []string, owners []regfast.Owner)) {
	watch, crashes := Must(client.Watch("web")), map[string]func(){}
	for round, ids := range [][]string{{"a", "b"}, {"a", "b", "c"}, {"b", "c"}} {
		for _, id := range []string{"a", "b", "c"} {
			if !slices.Contains(ids, id) && crashes[id] != nil {
				crashes[id]()
			} else if slices.Contains(ids, id) && crashes[id] == nil {
				crashes[id] = start(id, NewIP())
			}
		}
		AwaitRing(t, watch, ids...)
		keys := make([]string, 100)
		for i := range keys {
			keys[i] = fmt.Sprintf("key/%d&%d", round, i)
		}
		check(keys, Must(client.MatchMany(t.Context(), "web", keys)))
	}
}

// runMember runs a program that does not register itself.
func runMember(t *testing.T, cluster *Cluster, id, ip, program string, args ...string) (crash func()) {
	kill := run(t, ip+":"+port, program, args...)
	Must(cluster.Client().Register(regfast.Service{Group: "web", ID: id, Addr: ip + ":" + port}))
	return func() {
		kill()
		cluster.Fail(id)
	}
}

func TestRedis(t *testing.T) {
	ctx, cluster := t.Context(), Start(t, 1)
	client := cluster.Client()
	ring := Must(recipes.NewRing(ctx, Must(client.Watch("web")), redis.RingOptions{}))
	defer ring.Close()
	if ring.Get(ctx, "key").Err() == nil {
		t.Error("a ring without members has answered")
	}
	changeMembers(t, client, func(id, ip string) func() {
		return runMember(t, cluster, id, ip, "redis-server", "--bind", ip, "--port", port, "--save", "", "--protected-mode", "no")
	}, func(keys []string, owners []regfast.Owner) {
		Until(t, "the ring has the new shards", func() bool {
			for i, key := range keys {
				if shard, err := ring.GetShardClientForKey(key); err != nil || shard.Options().Addr != owners[i].Addr {
					return false
				}
			}
			return true
		})
		for i, key := range keys {
			Check(ring.Set(ctx, key, "value", 0).Err())
			direct := redis.NewClient(&redis.Options{Addr: owners[i].Addr})
			Check(direct.Get(ctx, key).Err())
			direct.Close()
		}
	})
}

func TestMemcache(t *testing.T) {
	cluster := Start(t, 1)
	client := cluster.Client()
	cache := recipes.NewMemcache(Must(client.Watch("web")))
	cache.Timeout = Timeout
	changeMembers(t, client, func(id, ip string) func() {
		return runMember(t, cluster, id, ip, "memcached", "-l", ip, "-p", port, "-t", "1", "-u", "root")
	}, func(keys []string, owners []regfast.Owner) {
		for i, key := range keys {
			Check(cache.Set(&memcache.Item{Key: key, Value: []byte("value")}))
			direct := memcache.New(owners[i].Addr)
			direct.Timeout = Timeout
			Must(direct.Get(key))
			direct.Close()
		}
		before := len(Must(cache.GetMulti(keys)))
		Check(cache.FlushAll())
		if after := len(Must(cache.GetMulti(keys))); before != len(keys) || after != 0 {
			t.Errorf("got %d items before the flush, and %d after it", before, after)
		}
	})
}

func TestGroupcache(t *testing.T) {
	cluster := Start(t, 1)
	client := cluster.Client()
	get := func(addr, path string) string {
		response := Must((&http.Client{Timeout: time.Minute}).Get("http://" + addr + path))
		defer response.Body.Close()
		return string(Must(io.ReadAll(response.Body)))
	}
	watch := Must(client.Watch("web"))
	changeMembers(t, client, func(id, ip string) func() {
		return run(t, ip+":"+port, Must(os.Executable()), "peer", cluster.Addrs[0], id, ip+":"+port)
	}, func(keys []string, owners []regfast.Owner) {
		s := watch.Snapshot()
		peers := slices.DeleteFunc(slices.Clone(s.Members), func(m *regfast.Member) bool { return !m.InRing })
		for _, m := range peers {
			Until(t, m.ID+" has the same ring", func() bool { return get(m.Addr, "/digest") == fmt.Sprint(s.Digest) })
		}
		for _, m := range peers {
			for i, key := range keys {
				if got := get(m.Addr, "/get?key="+url.QueryEscape(key)); got != owners[i].ID+key {
					t.Fatalf("%s has got %q, but the owner is %s", m.ID, got, owners[i].ID)
				}
			}
		}
	})
}
