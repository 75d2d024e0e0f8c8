// SPDX-License-Identifier: MIT

package recipes

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/golang/groupcache"
	pb "github.com/golang/groupcache/groupcachepb"

	"regfast"
)

// UsePeers makes the members of a group the peers of groupcache, in place of its HTTPPool.
// Call it once, before the first Get, and serve the handler at /groupcache.
func UsePeers(group string, member *regfast.Registration) (http.Handler, error) {
	watch, err := member.Watch()
	if err != nil {
		return nil, err
	}
	client := &http.Client{Transport: &regfast.Transport{Watch: watch, Key: keyOf}}
	groupcache.RegisterPeerPicker(func() groupcache.PeerPicker { return peers{group, member, client} })
	return regfast.Middleware(member, keyOf, http.HandlerFunc(servePeer)), nil
}

func keyOf(r *http.Request) string { return r.URL.Query().Get("key") }

type peers struct {
	group  string
	member *regfast.Registration
	client *http.Client
}

func (p peers) PickPeer(key string) (groupcache.ProtoGetter, bool) {
	owner, err := p.member.Ownership(context.Background(), key)
	return p, err == nil && !owner.Mine && key != ""
}

func (p peers) Get(ctx context.Context, in *pb.GetRequest, out *pb.GetResponse) error {
	query := url.Values{"cache": {in.GetGroup()}, "key": {in.GetKey()}}
	request, err := http.NewRequestWithContext(ctx, "GET", "http://"+p.group+"/groupcache?"+query.Encode(), nil)
	if err != nil {
		return err
	}
	response, err := p.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the owner has answered %s", response.Status)
	}
	out.Value, err = io.ReadAll(response.Body)
	return err
}

func servePeer(w http.ResponseWriter, r *http.Request) {
	cache := groupcache.GetGroup(r.URL.Query().Get("cache"))
	if cache == nil {
		http.NotFound(w, r)
		return
	}
	var value groupcache.ByteView
	if err := cache.Get(r.Context(), keyOf(r), groupcache.ByteViewSink(&value)); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	value.WriteTo(w)
}
