// SPDX-License-Identifier: MIT

package regfastgrpc

// This file has the marks by which a client tells a refusal from the error of a handler that has run.

import (
	"context"
	"errors"
	"regexp"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"regfast"
)

// refusedTrailer has the member's name in a refusal, so that one which a handler passes on from another member
// does not count.
const refusedTrailer = "regfast-refused"

// notRefused keeps a client from judging a handler's error by its text.
var notRefused = metadata.Pairs(refusedTrailer, "no")

// unmarkedRefusal matches the refusals of release 0.7.0, in Go and in Java, which have no trailer.
var unmarkedRefusal = regexp.MustCompile(`^(regfast: (misdirected request: |closed$|the member was deleted |` +
	`not found: group ".*" has no member |the header regfast-member )|the key belongs to '|this member does not hold the key|` +
	`too many calls wait for keys|the (registration|watch) is closed$|group '.*' has no member in its ring)`)

// Refuse returns the error with which a handler refuses the call of ctx, so that the client repeats it at the
// key's owner. The call must have had no effect. The reason is usually an error of [regfast.Registration.Acquire].
// The interceptors refuse calls in the same way. A call whose key an exclusive member's interceptor has admitted
// is never repeated.
//
// The status is UNAVAILABLE. For [regfast.ErrInvalid] it is INVALID_ARGUMENT, and the call is not repeated.
func Refuse(ctx context.Context, reason error) error {
	if errors.Is(reason, regfast.ErrInvalid) {
		return status.Error(codes.InvalidArgument, reason.Error())
	}
	if name := calledName(ctx); name != "" {
		// SetTrailer fails only for a call that has ended.
		_ = grpc.SetTrailer(ctx, metadata.Pairs(refusedTrailer, name))
	}
	// A handler may pass the status on without its trailer, so the text must not match unmarkedRefusal.
	return status.Error(codes.Unavailable, "the member refuses the call: "+reason.Error())
}

// runHandler runs a unary handler, and marks its error as that of an executed call.
func runHandler(ctx context.Context, request any, handler grpc.UnaryHandler) (any, error) {
	reply, err := handler(ctx, request)
	if err != nil {
		_ = grpc.SetTrailer(ctx, notRefused)
	}
	return reply, err
}

// isRefusal reports whether the member with this name has refused a call that it has ended with UNAVAILABLE.
func isRefusal(name, text string, trailer metadata.MD) bool {
	if marks := trailer[refusedTrailer]; len(marks) > 0 {
		return slices.Contains(marks, name)
	}
	return unmarkedRefusal.MatchString(text)
}
