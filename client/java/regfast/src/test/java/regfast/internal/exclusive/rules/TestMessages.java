// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.util.List;
import regfast.internal.exclusive.rules.Envelope.Kind;
import regfast.internal.ring.Placement;

/** Creates and opens messages for the tests of the codec and of the machine host. */
public final class TestMessages {
    private TestMessages() {}

    public static Envelope envelope(Kind kind, Ranges ranges) {
        Envelope envelope = new Envelope(kind, 1, ranges);
        envelope.placement = Placement.V2;
        envelope.group = "web";
        envelope.sender = new Name("a", 1);
        envelope.receiver = new Name("b", 2);
        return envelope;
    }

    public static Message message(Envelope envelope) {
        return new Message(envelope, "b:1", false, 0);
    }

    public static MessageReader open(byte[] message, String... secrets) throws IOException {
        return new MessageReader(new ByteArrayInputStream(message), List.of(secrets));
    }
}
