// SPDX-License-Identifier: MIT

package router

// This file reports signs that -group or -key is wrong.

import (
	"context"
	"log/slog"
	"net/http"
	"slices"

	"regfast"
	"regfast/cmd/regfast-proxy/internal/forward"
	"regfast/cmd/regfast-proxy/internal/keys"
	"regfast/cmd/regfast-proxy/internal/telemetry"
)

// warnIfUnknown waits for the first copy of the group. The readiness reports why there is none.
func warnIfUnknown(ctx context.Context, watch *regfast.Watch) {
	snapshot, err := watch.Next(ctx, nil)
	if err == nil && len(snapshot.Members) == 0 {
		slog.Warn("the group is unknown, so requests get 503 until a member joins; if its members are running, check -group",
			"group", snapshot.Group)
	}
}

// failIfRefused gets a refusal only if the transport cannot repeat the request, or has given up.
func failIfRefused(response *http.Response, watch *regfast.Watch, source *keys.Source) error {
	if response.StatusCode != http.StatusMisdirectedRequest || response.Header.Get(forward.MisdirectedHeader) != "1" {
		return nil
	}
	r := response.Request
	wasRepeated := r.Body == nil || r.GetBody != nil
	if !wasRepeated || !isAtRest(watch) {
		return regfast.ErrMisdirected
	}
	// A request without a key has gone to a random member.
	member := "any"
	if key := keys.Of(r); key != "" {
		owner, err := watch.Match(r.Context(), key)
		if err != nil {
			return regfast.ErrMisdirected
		}
		member = owner.ID
	}
	telemetry.WarnRarely("a member keeps refusing a request although no key is moving, so it and this router may read different keys; "+
		"make both take the key from the same place, unless the member has died and another process has its address",
		"member", member, "-key", source.String())
	return forward.ErrOwnerRefuses
}

// isAtRest reports whether the copy of the group is current, and shows no move.
func isAtRest(watch *regfast.Watch) bool {
	snapshot := watch.Snapshot()
	return snapshot != nil && watch.State() == regfast.Current && !slices.ContainsFunc(snapshot.Members, isMoving)
}

func isMoving(m *regfast.Member) bool {
	if m.State == "left" || m.State == "failed" {
		return false
	}
	hasHandedOver := slices.Contains([]string{"", "0", "empty"}, m.Meta["exclusive-handover"])
	return m.NextWeight >= 0 || !hasHandedOver || m.Meta[forward.ProblemMetaKey] != ""
}
