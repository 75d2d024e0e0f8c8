// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.StringTokenizer;
import regfast.internal.ring.Placement;

/** Parses the first line of a recorded call, from left to right. */
final class CallLine {
    // A recording numbers the states and the versions in these orders.
    private static final List<Listing.State> STATES = List.of(Listing.State.values());
    private static final List<Listing.Version> VERSIONS = List.of(Listing.Version.values());

    private final StringTokenizer words;

    CallLine(String line) {
        words = new StringTokenizer(line, " ");
        String marker = words.nextToken();
        if (!marker.equals(">")) {
            throw new IllegalArgumentException("a call starts with '>', not with " + marker);
        }
    }

    void requireEnd() {
        if (words.hasMoreTokens()) {
            throw new IllegalArgumentException("unexpected argument " + words.nextToken());
        }
    }

    String readText() {
        String word = words.nextToken();
        return word.equals("-") ? "" : word;
    }

    long readLong() {
        return Long.parseUnsignedLong(words.nextToken());
    }

    int readInt() {
        return Integer.parseInt(words.nextToken());
    }

    boolean readBoolean() {
        return readInt() != 0;
    }

    Name readName() {
        String id = readText();
        return new Name(id, readLong());
    }

    Size readSize() {
        long entries = readLong();
        return new Size(entries, readLong());
    }

    Ranges readRanges() {
        Ranges.Builder ranges = new Ranges.Builder();
        int count = readInt();
        for (int i = 0; i < count; i++) {
            long first = readLong();
            long last = readLong();
            ranges.add(first, last);
        }
        return ranges.build();
    }

    List<Listing> readMembers() {
        List<Listing> members = new ArrayList<>();
        int count = readInt();
        for (int i = 0; i < count; i++) {
            Name name = readName();
            String address = readText();
            Listing.State state = STATES.get(readInt());
            Listing.Version version = VERSIONS.get(readInt());
            boolean isJoining = readBoolean();
            boolean isHealthy = readBoolean();
            boolean isAtRest = readBoolean();
            long pointsDigest = readLong();
            members.add(
                    new Listing(
                            name,
                            address,
                            state,
                            version,
                            isJoining,
                            isHealthy,
                            isAtRest,
                            pointsDigest));
        }
        return members;
    }

    Arcs readRing(Arcs previous) {
        String form = readText();
        return switch (form) {
            case "none" -> Arcs.EMPTY;
            case "same" -> previous;
            case "ring" -> readArcs();
            default -> throw new IllegalArgumentException("unknown form of a ring: " + form);
        };
    }

    private Arcs readArcs() {
        Placement placement = Envelope.PLACEMENTS.get(readInt());
        List<Listing> members = readMembers();
        int count = readInt();
        long[] lasts = new long[count];
        int[] owners = new int[count];
        for (int arc = 0; arc < count; arc++) {
            lasts[arc] = readLong();
            owners[arc] = readInt();
        }
        return new Arcs(placement, members, lasts, owners);
    }

    Envelope readEnvelope() throws RefusedMessageException {
        ByteBuffer header = ByteBuffer.wrap(HexFormat.of().parseHex(readText()));
        ByteBuffer body = ByteBuffer.wrap(HexFormat.of().parseHex(readText()));
        return EnvelopeCodec.decode(header, body);
    }
}
