// SPDX-License-Identifier: MIT

/**
 * Sends each gRPC call to the member of a group that owns its key. A client starts with {@link
 * regfast.grpc.RegfastChannels}. This package needs grpc-java 1.70 or later.
 */
package regfast.grpc;
