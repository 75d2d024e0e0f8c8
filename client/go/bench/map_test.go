// SPDX-License-Identifier: MIT

package bench

import (
	"encoding/binary"
	"math/rand/v2"
	"runtime/debug"
	"testing"
	"time"

	"regfast"
	. "regfast/internal/registrytest"
)

// BenchmarkUpdateWithExpiry renews random values among a million, beside a map without expiry. It then reports
// the CPU time that both members need in a second in which nothing is due.
func BenchmarkUpdateWithExpiry(b *testing.B) {
	const updates = 200_000
	keys := names("room:%07d", 1_000_000)
	encode := func(micros int64) ([]byte, error) { return binary.AppendVarint(nil, micros), nil }
	decode := func(encoded []byte) (int64, error) {
		micros, _ := binary.Varint(encoded)
		return micros, nil
	}
	renew := func(int64, bool) (int64, error) { return time.Now().Add(time.Hour).UnixMicro(), nil }
	prepare := func(due func(int64) time.Time) func() {
		values := regfast.NewMap(encode, decode)
		values.Due = due
		member := startExclusive(b, Start(b, 1).Client(), "a", &regfast.Exclusive{Map: values})
		Until(b, "the member is ready", func() bool { return member.Ready() == nil })
		for _, key := range keys {
			Must(values.Update(b.Context(), key, renew))
		}
		return func() {
			for range updates {
				Must(values.Update(b.Context(), keys[rand.N(len(keys))], renew))
			}
		}
	}
	compare(b, updates, prepare(time.UnixMicro), prepare(nil))
	debug.FreeOSMemory()
	b.ReportMetric(cpuTime(func() { time.Sleep(5 * time.Second) })/5e6, "idle-ms/s")
}
