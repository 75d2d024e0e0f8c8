// SPDX-License-Identifier: MIT

package logqueue

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestBlockedHandlerLosesOnlyTheOldestLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader, writer := io.Pipe()
		handler := New(slog.NewTextHandler(writer, nil))
		log := slog.New(New(handler)).With("id", "a")
		log.Info("first")
		synctest.Wait()
		for i := range capacity + 7 {
			log.Info("line", "number", i)
		}
		began := time.Now()
		handler.Flush()
		handler.Flush()
		if waited := time.Since(began); waited != FlushTimeout {
			t.Errorf("two flushes took %v, want %v", waited, FlushTimeout)
		}
		time.AfterFunc(time.Hour, func() { writer.Close() })
		output, _ := io.ReadAll(reader)
		lines := strings.Split(strings.TrimSpace(string(output)), "\n")
		if len(lines) != capacity+2 || !strings.HasSuffix(lines[1], "count=7") || !strings.HasSuffix(lines[2], "id=a number=7") {
			t.Errorf("got %d lines, which begin with %q", len(lines), lines[:3])
		}
	})
}

type slowWriter struct{ strings.Builder }

func (w *slowWriter) Write(text []byte) (int, error) {
	time.Sleep(FlushTimeout / 2)
	return w.Builder.Write(text)
}

func TestFlushWaitsForASlowHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output slowWriter
		handler := New(slog.NewTextHandler(&output, nil))
		slog.New(handler).Warn("lost")
		handler.Flush()
		if !strings.Contains(output.String(), "lost") {
			t.Error("the line has not been written")
		}
	})
}
