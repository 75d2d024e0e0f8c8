// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.io.IOException;
import java.io.OutputStream;
import regfast.Exclusive;
import regfast.internal.Interrupter;
import regfast.internal.exclusive.rules.Envelope;
import regfast.internal.exclusive.rules.Message;
import regfast.internal.exclusive.rules.MessageWriter;

/**
 * One attempt to send a message. An abort interrupts the transport, but never the store's own code,
 * whose next write fails instead.
 */
final class Delivery {
    private final MachineHost host;
    private final Message message;
    private final Exclusive options;
    private final Interrupter interrupter = new Interrupter();

    Delivery(MachineHost host, Message message, Exclusive options) {
        this.host = host;
        this.message = message;
        this.options = options;
    }

    /** Returns the receiver's reply. */
    String send() throws IOException, InterruptedException {
        interrupter.enter();
        try {
            return options.sender().send(message.envelope.group, message.address, this::writeTo);
        } finally {
            interrupter.exit();
        }
    }

    void abort() {
        interrupter.cancel();
    }

    private void writeTo(OutputStream transport) throws IOException {
        interrupter.exit();
        Envelope envelope = message.envelope;
        OutputStream out = new AbortableStream(transport);
        MessageWriter writer = new MessageWriter(out, envelope, options.secrets().getFirst());
        if (envelope.kind.hasEntries()) {
            boolean mayEnd = host.pack(message, writer);
            if (!mayEnd) {
                throw new IOException("its entries could not all be packed");
            }
        }
        writer.finish();
        interrupter.enter();
    }

    private final class AbortableStream extends OutputStream {
        private final OutputStream transport;

        AbortableStream(OutputStream transport) {
            this.transport = transport;
        }

        @Override
        public void flush() throws IOException {
            if (!message.envelope.kind.hasEntries()) {
                // Without a flush, the transport can send the whole request at once.
                return;
            }
            interrupter.enter();
            try {
                transport.flush();
            } finally {
                interrupter.exit();
            }
        }

        @Override
        public void write(int value) throws IOException {
            write(new byte[] {(byte) value});
        }

        @Override
        public void write(byte[] bytes, int offset, int length) throws IOException {
            interrupter.enter();
            try {
                transport.write(bytes, offset, length);
            } finally {
                interrupter.exit();
            }
        }
    }
}
