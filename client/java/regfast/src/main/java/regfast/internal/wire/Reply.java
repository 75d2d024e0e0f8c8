// SPDX-License-Identifier: MIT
package regfast.internal.wire;

import java.io.DataInputStream;
import java.io.IOException;
import java.net.ProtocolException;
import java.util.Optional;
import regfast.ClusterState;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.internal.Errors;
import regfast.internal.Names;

/** A frame from a registry. */
public final class Reply {
    private static final int HEADER_SIZE = 12;
    private static final int MAX_PAYLOAD_SIZE = (1 << 20) - HEADER_SIZE;

    private static final int OK = 0;
    private static final int NOT_FOUND = 1;
    private static final int MALFORMED = 2;
    private static final int TOO_LARGE = 4;
    private static final int STALE = 7;
    private static final int ALONE = 8;
    private static final int NOT_FOUND_ALONE = 9;
    private static final int UNAUTHENTICATED = 10;
    private static final int DENIED = 11;

    private final int op;
    private final int status;
    private final int id;
    private final byte[] payload;

    private Reply(int op, int status, int id, byte[] payload) {
        this.op = op;
        this.status = status;
        this.id = id;
        this.payload = payload;
    }

    public static Reply read(DataInputStream in) throws IOException {
        byte[] bytes = new byte[HEADER_SIZE];
        in.readFully(bytes);
        Decoder header = new Decoder(bytes);
        long size = header.u32();
        int op = header.u8();
        int status = header.u8();
        Decoder.require(size <= MAX_PAYLOAD_SIZE && header.u16() == 0, "an invalid header");
        byte[] payload = new byte[(int) size];
        in.readFully(payload);
        return new Reply(op, status, (int) header.u32(), payload);
    }

    public int op() {
        return op;
    }

    public int id() {
        return id;
    }

    /** Returns UNAVAILABLE unless the reply is an answer. That a group is missing is one too. */
    public ClusterState state() {
        return switch (status) {
            case OK, NOT_FOUND -> ClusterState.CURRENT;
            case ALONE, NOT_FOUND_ALONE -> ClusterState.ALONE;
            case STALE -> ClusterState.STALE;
            default -> ClusterState.UNAVAILABLE;
        };
    }

    /** Returns a RegfastException or a ProtocolException, unless the reply has a result. */
    public Optional<Exception> error() {
        if (status == OK || status == ALONE || status == STALE) {
            return Optional.empty();
        }
        String message = Errors.cleanText(Names.string(payload));
        if (status == MALFORMED) {
            String remedy = "upgrade the registry if it is older than this library";
            String text = "the request was not understood; " + remedy + ": " + message;
            return Optional.of(new ProtocolException(text));
        }
        Code code =
                switch (status) {
                    case NOT_FOUND, NOT_FOUND_ALONE -> Code.NOT_FOUND;
                    case TOO_LARGE -> Code.LIMIT;
                    case UNAUTHENTICATED -> Code.UNAUTHENTICATED;
                    case DENIED -> Code.DENIED;
                    default -> Code.UNAVAILABLE;
                };
        return Optional.of(new RegfastException(code, message));
    }

    /** Returns the payload, or throws the {@link #error}. */
    public Decoder result() throws ProtocolException {
        Exception error = error().orElse(null);
        if (error instanceof RegfastException known) {
            throw known;
        }
        if (error instanceof ProtocolException malformed) {
            throw malformed;
        }
        return new Decoder(payload);
    }
}
