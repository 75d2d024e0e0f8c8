// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.util.HexFormat;

/** Builds the second line of a recorded call. */
final class ResultLine {
    private final StringBuilder line = new StringBuilder("=");

    ResultLine add(String word) {
        line.append(' ').append(word);
        return this;
    }

    ResultLine add(long number) {
        return add(Long.toUnsignedString(number));
    }

    ResultLine add(boolean value) {
        return add(value ? "1" : "0");
    }

    ResultLine add(Ranges ranges) {
        add(ranges.size());
        for (int i = 0; i < ranges.size(); i++) {
            add(ranges.first(i)).add(ranges.last(i));
        }
        return this;
    }

    ResultLine add(KeySet keys) {
        return add(Envelope.PLACEMENTS.indexOf(keys.placement())).add(keys.ranges());
    }

    ResultLine add(Envelope envelope) {
        add(HexFormat.of().formatHex(EnvelopeCodec.header(envelope)));
        return add(HexFormat.of().formatHex(EnvelopeCodec.body(envelope)));
    }

    ResultLine addQuoted(String text) {
        return add('"' + text + '"');
    }

    @Override
    public String toString() {
        return line.toString();
    }
}
