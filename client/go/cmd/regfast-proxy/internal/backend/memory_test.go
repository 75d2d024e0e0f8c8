// SPDX-License-Identifier: MIT

package backend

import (
	"bytes"
	"errors"
	"io"
	"math"
	"testing"
	"testing/fstest"
)

func TestTheTightestMemoryLimitCounts(t *testing.T) {
	const host = "MemTotal: 9000 kB\nMemAvailable: 8 kB\n"
	for expected, files := range map[int64]map[string]string{
		math.MaxInt64: {},
		8192:          {"proc/meminfo": host, "proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "max\n"},
		700: {
			"proc/meminfo":                            host,
			"proc/self/cgroup":                        "0::/pod/container\n",
			"sys/fs/cgroup/pod/container/memory.max":  "2000\n",
			"sys/fs/cgroup/pod/container/memory.stat": "anon 100\n",
			"sys/fs/cgroup/pod/memory.max":            "1000\n",
			"sys/fs/cgroup/pod/memory.stat":           "anon 200\nfile 600\nshmem 100\n",
		},
		500: {
			"proc/meminfo":                     host,
			"proc/self/cgroup":                 "4:memory:/docker/a\n1:cpu:/\n0::/\n",
			"sys/fs/cgroup/memory/memory.stat": "hierarchical_memory_limit 900\ntotal_cache 300\ntotal_rss 400\n",
		},
	} {
		root := fstest.MapFS{}
		for name, text := range files {
			root[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if available := availableMemoryIn(root); available != expected {
			t.Errorf("%d instead of %d", available, expected)
		}
	}
}

func TestALargeStateIsNotReadBeyondTheAvailableMemory(t *testing.T) {
	const mib = 1 << 20
	state := make([]byte, 64*mib)
	for _, c := range []struct {
		size, memory, laterCopies int64
		fits                      bool
	}{
		{largeStateSize + 64<<10, 0, serverCopies, true},
		{64 * mib, 100 * mib, 0, true},
		{64 * mib, 60 * mib, 0, false},
		{64 * mib, 250 * mib, serverCopies, true},
		{64 * mib, 190 * mib, serverCopies, false},
	} {
		guard := &memoryGuard{source: bytes.NewReader(state[:c.size]), laterCopies: c.laterCopies}
		guard.available = func() int64 { return c.memory - guard.size }
		_, err := io.Copy(io.Discard, guard)
		if c.fits && err != nil || !c.fits && (!errors.Is(err, errNoMemory) || guard.size > c.memory) {
			t.Errorf("%+v: %v after %d bytes", c, err, guard.size)
		}
	}
}
