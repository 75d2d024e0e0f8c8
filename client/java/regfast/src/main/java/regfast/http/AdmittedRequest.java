// SPDX-License-Identifier: MIT
package regfast.http;

import com.sun.net.httpserver.Headers;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpHandler;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.io.OutputStream;
import java.util.HashSet;
import java.util.Set;
import regfast.Admission;
import regfast.internal.Interrupter;

/**
 * Keeps the key of a request to the JDK's server until its handler has returned and its response
 * has ended, on whichever thread. A canceled request never ends like a successful one.
 */
final class AdmittedRequest extends ExchangeView {
    private interface Step {
        void run() throws IOException;
    }

    private final Admission admission;

    // These are guarded by the monitor.
    private final Set<Interrupter> running = new HashSet<>();
    private boolean isCanceled;
    private boolean isReleased;

    private volatile boolean hasResponseEnded;
    private long unsentBytes; // negative in a chunked response

    AdmittedRequest(HttpExchange exchange, Admission admission) {
        super(exchange);
        this.admission = admission;
    }

    void serve(HttpHandler handler) throws IOException {
        if (OwnershipGuard.isReadOnly(exchange.getRequestMethod())
                && OwnershipGuard.isUpgrade(exchange.getRequestHeaders()::getFirst)) {
            admission.onKeyMoved(this::cancel);
        }
        admission.onOverdue(this::cancel);
        run(() -> handler.handle(AdmittedExchanges.wrap(exchange, this)));
    }

    @Override
    Object attribute(String name) {
        return name.equals(Admission.class.getName()) ? admission : exchange.getAttribute(name);
    }

    @Override
    void sendHeaders(int status, long length) throws IOException {
        Headers headers = exchange.getResponseHeaders();
        String method = exchange.getRequestMethod();
        headers.remove(OwnershipGuard.MISDIRECTED_HEADER);
        run(() -> {
            exchange.sendResponseHeaders(status, length);
            unsentBytes = length == 0 ? -1 : length;
            hasResponseEnded =
                    length < 0 || method.equals("HEAD") || status == 204 || status == 304;
        });
        if (OwnershipGuard.isEventStream(method, headers.getFirst("Content-Type"))) {
            admission.markStream();
            admission.onKeyMoved(this::cancel);
        }
    }

    @Override
    OutputStream responseBody() {
        return new Body(exchange.getResponseBody());
    }

    @Override
    void close() {
        try {
            runLast(exchange::close);
        } catch (IOException canceled) {
            // The cancellation closes the exchange.
        }
    }

    private void runLast(Step step) throws IOException {
        run(() -> {
            step.run();
            hasResponseEnded = true;
        });
    }

    /**
     * Runs the handler or a write, which a cancellation interrupts. A failure ends the response.
     */
    private void run(Step step) throws IOException {
        Interrupter interrupter = enter();
        try {
            step.run();
        } catch (IOException | RuntimeException | Error e) {
            hasResponseEnded = true;
            throw e;
        } finally {
            exit(interrupter);
            releaseIfEnded();
        }
    }

    private synchronized Interrupter enter() throws InterruptedIOException {
        if (isCanceled) {
            throw new InterruptedIOException("the key is moving to another member");
        }
        Interrupter interrupter = new Interrupter();
        interrupter.enter();
        running.add(interrupter);
        return interrupter;
    }

    private synchronized void exit(Interrupter interrupter) {
        interrupter.exit();
        running.remove(interrupter);
        if (isCanceled) {
            running.forEach(Interrupter::cancel); // a write has taken back its handler's interrupt
        }
    }

    private void cancel() {
        synchronized (this) {
            if (isReleased) {
                return;
            }
            isCanceled = true;
            running.forEach(Interrupter::cancel);
        }
        releaseIfEnded();
    }

    private void releaseIfEnded() {
        boolean mustFail;
        synchronized (this) {
            if (isReleased || !running.isEmpty() || !(hasResponseEnded || isCanceled)) {
                return;
            }
            isReleased = true;
            mustFail = isCanceled;
        }
        admission.close();
        if (mustFail) {
            fail();
        }
    }

    private void fail() {
        if (exchange.getResponseCode() > 0) {
            OwnershipHandler.closeWithoutWaiting(exchange::close);
            return;
        }
        try {
            exchange.getResponseHeaders().clear();
            OwnershipHandler.replyAndClose(exchange, OwnershipGuard.cancellation());
        } catch (IOException closed) {
            // The interrupt has closed the connection, which the client sees as an error too.
        }
    }

    private final class Body extends OutputStream {
        private final OutputStream out;

        Body(OutputStream out) {
            this.out = out;
        }

        @Override
        public void write(int value) throws IOException {
            write(new byte[] {(byte) value});
        }

        @Override
        public void write(byte[] bytes, int offset, int length) throws IOException {
            run(() -> {
                out.write(bytes, offset, length);
                unsentBytes -= length;
                if (unsentBytes == 0) {
                    hasResponseEnded = true;
                }
            });
        }

        @Override
        public void flush() throws IOException {
            run(out::flush);
        }

        @Override
        public void close() throws IOException {
            runLast(out::close);
        }
    }
}
