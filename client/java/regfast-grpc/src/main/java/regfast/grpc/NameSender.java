// SPDX-License-Identifier: MIT
package regfast.grpc;

import io.grpc.ClientStreamTracer;
import io.grpc.Metadata;
import regfast.MemberName;

/** Names the member in a call. After the pick, only a tracer's factory may change the headers. */
final class NameSender extends ClientStreamTracer.Factory {
    static final Metadata.Key<String> HEADER =
            Metadata.Key.of(MemberName.HEADER, Metadata.ASCII_STRING_MARSHALLER);

    private final String name;
    private final ClientStreamTracer tracer;

    NameSender(String name, ClientStreamTracer tracer) {
        this.name = name;
        this.tracer = tracer;
    }

    @Override
    public ClientStreamTracer newClientStreamTracer(
            ClientStreamTracer.StreamInfo info, Metadata headers) {
        headers.discardAll(HEADER);
        headers.put(HEADER, name);
        return tracer;
    }
}
