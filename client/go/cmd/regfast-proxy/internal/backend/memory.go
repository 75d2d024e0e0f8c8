// SPDX-License-Identifier: MIT

package backend

// This file keeps a large state from exhausting the memory that a sidecar shares with its server. The kernel would
// then kill one of them, which loses all their keys. Without the memory, only that key stays where it is.

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"strconv"
	"strings"

	"regfast/cmd/regfast-proxy/internal/telemetry"
)

const (
	// memoryCheckSize is the number of bytes between two checks, and memoryReserve what must stay available.
	memoryCheckSize = 8 << 20
	memoryReserve   = 32 << 20
	// A message with a state of largeStateSize has less than framingSize further bytes, unless it has very many labels.
	framingSize = 1 << 20
	// A server that stores a state usually has both its bytes and their decoded form.
	serverCopies = 2
)

var errNoMemory = errors.New("too little memory is available for a large state; raise the memory limit, or split the state")

// A memoryGuard fails the reads of more than largeStateSize bytes when memory is short.
type memoryGuard struct {
	source    io.Reader
	available func() int64
	// laterCopies is how many times the bytes that have been read must still fit.
	laterCopies int64

	size, checkedSize int64
}

// LimitArrival ends a message of the handover with an error if the server would lack the memory to store it.
func LimitArrival(message io.ReadCloser) io.ReadCloser {
	return struct {
		io.Reader
		io.Closer
	}{&memoryGuard{source: message, available: availableMemory, laterCopies: serverCopies}, message}
}

func (g *memoryGuard) Read(p []byte) (int, error) {
	if g.size >= max(largeStateSize+framingSize, g.checkedSize+memoryCheckSize) {
		available, needed := g.available(), memoryReserve+g.laterCopies*(g.size+memoryCheckSize)
		if available < needed {
			err := fmt.Errorf("%w (%d MiB are available after %d MiB of it)", errNoMemory, available>>20, g.size>>20)
			telemetry.WarnRarely("a key cannot move", "error", err)
			return 0, err
		}
		g.checkedSize = g.size
	}
	n, err := g.source.Read(p[:min(len(p), memoryCheckSize)])
	g.size += int64(n)
	return n, err
}

func availableMemory() int64 { return availableMemoryIn(os.DirFS("/")) }

// availableMemoryIn returns the bytes that the host and all of this process's control groups can still give.
// It ignores a limit that it cannot read.
func availableMemoryIn(root fs.FS) int64 {
	available := int64(math.MaxInt64)
	if kib, ok := readNumbers(root, "proc/meminfo")["MemAvailable:"]; ok {
		available = kib << 10
	}
	memberships, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(memberships)) {
		_, membership, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(membership, ":")
		if controllers != "" && controllers != "memory" {
			continue
		}
		// In a container, the mount may begin at the process's own group.
		for group = path.Clean("/" + group); ; group = path.Dir(group) {
			available = min(available, availableInGroup(root, path.Join("sys/fs/cgroup", controllers, group)))
			if group == "/" {
				break
			}
		}
	}
	return available
}

// availableInGroup counts the page cache as available, because the kernel reclaims it before it kills.
func availableInGroup(root fs.FS, dir string) int64 {
	stat := readNumbers(root, dir+"/memory.stat")
	if limit, isVersion1 := stat["hierarchical_memory_limit"]; isVersion1 {
		return limit - stat["total_rss"] - stat["total_shmem"]
	}
	text, _ := fs.ReadFile(root, dir+"/memory.max")
	limit, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return math.MaxInt64
	}
	return limit - stat["anon"] - stat["shmem"]
}

// readNumbers reads a file in which each line begins with a name and a number.
func readNumbers(root fs.FS, name string) map[string]int64 {
	text, _ := fs.ReadFile(root, name)
	numbers := map[string]int64{}
	for line := range strings.Lines(string(text)) {
		var field string
		var number int64
		if _, err := fmt.Sscan(line, &field, &number); err == nil {
			numbers[field] = number
		}
	}
	return numbers
}
