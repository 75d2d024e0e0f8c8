// SPDX-License-Identifier: MIT

package regfastgrpc

import (
	"context"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// unprocessed has gRPC's own errors for an attempt that was never written, or that the server has rejected by
// GOAWAY or REFUSED_STREAM. gRPC shows a balancer only their texts.
var unprocessed = []string{
	"transport is closing",
	"the connection is draining",
	"stream terminated by RST_STREAM with error code: REFUSED_STREAM",
}

// A repeatGuard keeps the retry policy of serviceConfig from repeating a unary call that may have run. That policy
// can test only the status code, and one dial option cannot add both a resolver and an interceptor. So the picker
// notes how each attempt has ended, and fails the next one with the same error.
type repeatGuard struct {
	// failures maps a call to its error. gRPC gives each call a cancelable context, from which those of its attempts
	// derive, so the Done channel identifies the call.
	failures sync.Map
}

// check returns the error of an earlier attempt that may have run, or nil.
func (g *repeatGuard) check(info balancer.PickInfo) error {
	failure, _ := g.failures.Load(info.Ctx.Done())
	err, _ := failure.(error)
	return err
}

// observe returns the callback for the end of an attempt at the member with this name.
func (g *repeatGuard) observe(info balancer.PickInfo, name string) func(balancer.DoneInfo) {
	return func(attempt balancer.DoneInfo) {
		if status.Code(attempt.Err) != codes.Unavailable || !mayHaveRun(attempt, name) || isStream(info.FullMethodName) {
			return
		}
		call := info.Ctx.Done()
		g.failures.Store(call, attempt.Err)
		context.AfterFunc(info.Ctx, func() { g.failures.Delete(call) })
	}
}

func mayHaveRun(attempt balancer.DoneInfo, name string) bool {
	text := status.Convert(attempt.Err).Message()
	if attempt.BytesReceived {
		return !isRefusal(name, text, attempt.Trailer)
	}
	return attempt.BytesSent && !slices.Contains(unprocessed, text)
}

// isStream reports whether generated code has declared "/SERVICE/METHOD" as a stream. gRPC does not tell a picker.
func isStream(fullMethod string) bool {
	name := protoreflect.FullName(strings.ReplaceAll(strings.TrimPrefix(fullMethod, "/"), "/", "."))
	descriptor, _ := protoregistry.GlobalFiles.FindDescriptorByName(name)
	method, ok := descriptor.(protoreflect.MethodDescriptor)
	return ok && (method.IsStreamingClient() || method.IsStreamingServer())
}
