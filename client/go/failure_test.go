// SPDX-License-Identifier: MIT

package regfast

import "testing"

func TestWhichCopiesShowAFailure(t *testing.T) {
	listing := func(state ClusterState, members ...*Member) *view {
		return &view{snapshot: &Snapshot{Members: members}, state: state}
	}
	member := func(addr, state string) *Member { return &Member{ID: "a", Addr: addr, State: state} }
	alive, failed := member("here", "alive"), member("here", "failed")
	for name, c := range map[string]struct {
		views []*view
		want  bool // after the last view
	}{
		"failed":                  {[]*view{{}, listing(Current, alive), listing(Current, failed)}, true},
		"failed without majority": {[]*view{listing(Alone, failed)}, true},
		"gone after failing":      {[]*view{listing(Stale, failed), listing(Current)}, true},
		"replaced after failing":  {[]*view{listing(Stale, failed), listing(Current, member("there", "alive"))}, true},
		"failed in a stale copy":  {[]*view{listing(Stale, failed), listing(Current, alive), listing(Current)}, false},
		"left":                    {[]*view{listing(Current, member("here", "left")), listing(Current)}, false},
		"its successor failed":    {[]*view{listing(Current, alive), listing(Current, member("there", "failed"))}, false},
	} {
		waiter := failureWaiter{watch: &Watch{}, id: "a", addr: "here", notify: func(error) {}}
		for i, v := range c.views {
			if got := waiter.check(v); got != (c.want && i == len(c.views)-1) {
				t.Errorf("%s: got %v after view %d", name, got, i)
			}
		}
	}
}
