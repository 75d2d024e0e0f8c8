// SPDX-License-Identifier: MIT

package textfile

import (
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"time"
)

const pollInterval = 2 * time.Second

// A Reloader reads a file that may be replaced again, and logs when it becomes unusable. It is not safe for
// concurrent use.
type Reloader struct {
	// Err says why the old contents are still in use, or is nil.
	Err error
}

// Reload calls read, which must keep the old contents if it fails. name says what the file is for.
func (r *Reloader) Reload(log *slog.Logger, name, path string, read func() error) {
	if isStream(path) {
		return
	}
	err := read()
	if err != nil && fmt.Sprint(err) != fmt.Sprint(r.Err) {
		log.Warn("regfast: the "+name+" cannot be used; the old contents stay in use", "error", err)
	} else if err == nil && r.Err != nil {
		log.Info("regfast: the " + name + " is usable again")
	}
	r.Err = err
}

// isStream reports whether a path is a pipe or a device, for which a second read would find nothing, or block.
func isStream(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode()&(fs.ModeNamedPipe|fs.ModeDevice) != 0
}

// Poll calls reload until ctx ends, so that a bad file is reported before a new connection needs it.
func Poll(ctx context.Context, reload func()) {
	for ticks := time.Tick(pollInterval); ; {
		select {
		case <-ticks:
			reload()
		case <-ctx.Done():
			return
		}
	}
}
