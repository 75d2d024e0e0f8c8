// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.io.IOException;
import java.io.OutputStream;
import regfast.Exclusive;
import regfast.internal.Interrupter;

/**
 * One attempt to send a message. An abort interrupts the transport, but never the store's own code,
 * whose next write fails instead.
 */
final class Delivery {
    private final Keeper keeper;
    private final Outgoing message;
    private final Exclusive options;
    private final Interrupter interrupter = new Interrupter();

    Delivery(Keeper keeper, Outgoing message, Exclusive options) {
        this.keeper = keeper;
        this.message = message;
        this.options = options;
    }

    /** Returns the receiver's reply. */
    String send() throws IOException, InterruptedException {
        interrupter.enter();
        try {
            return options.sender().send(message.ticket.group, message.address, this::writeTo);
        } finally {
            interrupter.exit();
        }
    }

    void abort() {
        interrupter.cancel();
    }

    private void writeTo(OutputStream transport) throws IOException {
        interrupter.exit();
        Ticket ticket = message.ticket;
        OutputStream out = new AbortableStream(transport);
        MessageWriter writer = new MessageWriter(out, ticket, options.secrets().get(0));
        if (ticket.kind.hasEntries() && !keeper.pack(message, writer)) {
            throw new IOException("its entries could not all be packed");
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
            if (!message.ticket.kind.hasEntries()) {
                return; // the transport may send the whole request at once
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
