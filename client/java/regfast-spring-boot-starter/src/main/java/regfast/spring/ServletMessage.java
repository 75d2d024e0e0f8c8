// SPDX-License-Identifier: MIT
package regfast.spring;

import jakarta.servlet.AsyncContext;
import jakarta.servlet.AsyncEvent;
import jakarta.servlet.AsyncListener;
import jakarta.servlet.ReadListener;
import jakarta.servlet.ServletInputStream;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.io.InputStream;
import java.io.InterruptedIOException;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;
import regfast.http.OwnershipGuard;

/**
 * Receives one message of the exclusive handover without a thread of the container. It uses
 * non-blocking reads, because an interrupt does not end the others. The member bounds the threads,
 * by ending the oldest messages that have not proved the secret.
 */
final class ServletMessage extends InputStream implements ReadListener, AsyncListener {
    /** Limits the waits at the end of a request. */
    private static final long END_MILLIS = 1000;

    private final AsyncContext async;
    private final ServletInputStream body;
    private final Semaphore events = new Semaphore(0);

    /** Keeps the container from recycling the request while it is in use. */
    private final Lock inUse = new ReentrantLock();

    private volatile boolean hasEnded;
    private boolean mustWait = true; // for a call from the container
    private long waitMillis = Long.MAX_VALUE;

    private ServletMessage(HttpServletRequest request) throws IOException {
        body = request.getInputStream();
        async = request.startAsync();
    }

    static void receive(OwnershipGuard guard, HttpServletRequest request) throws IOException {
        ServletMessage message = new ServletMessage(request);
        message.async.setTimeout(0); // the member limits the time without progress
        message.async.addListener(message);
        message.body.setReadListener(message);
        Thread thread = new Thread(() -> message.reply(guard.receive(message)), "regfast-transfer");
        thread.setDaemon(true);
        thread.start();
    }

    private void reply(OwnershipGuard.Reply reply) {
        boolean isWhole = reply.status() == HttpServletResponse.SC_OK && reachesEnd();
        inUse.lock();
        try {
            if (!hasEnded) {
                complete(reply, isWhole);
            }
        } catch (IOException | IllegalStateException brokenOff) {
            // The sender repeats a message without a reply.
        } finally {
            inUse.unlock();
        }
    }

    private void complete(OwnershipGuard.Reply reply, boolean isWhole) throws IOException {
        HttpServletResponse response = (HttpServletResponse) async.getResponse();
        if (!isWhole) {
            response.setHeader("Connection", "close"); // or the container would wait for the rest
        }
        try {
            OwnershipFilter.write(reply, response);
        } finally {
            hasEnded = true;
            async.complete();
        }
    }

    private boolean reachesEnd() {
        waitMillis = END_MILLIS;
        try {
            return read() < 0;
        } catch (IOException e) {
            return false;
        }
    }

    @Override
    public int read() throws IOException {
        byte[] one = new byte[1];
        return read(one) < 0 ? -1 : Byte.toUnsignedInt(one[0]);
    }

    @Override
    public int read(byte[] bytes, int offset, int length) throws IOException {
        int size = 0;
        while (size == 0 && length > 0) {
            if (mustWait) {
                awaitEvent();
            }
            size = readAvailable(bytes, offset, length);
        }
        return size;
    }

    private void awaitEvent() throws IOException {
        try {
            if (!events.tryAcquire(waitMillis, TimeUnit.MILLISECONDS)) {
                throw new IOException("the request has not ended with its message");
            }
            mustWait = false;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new InterruptedIOException("the wait for the message was interrupted");
        }
    }

    private int readAvailable(byte[] bytes, int offset, int length) throws IOException {
        inUse.lock();
        try {
            if (hasEnded || body.isFinished()) {
                return -1;
            }
            mustWait = !body.isReady();
            return mustWait ? 0 : body.read(bytes, offset, length);
        } catch (IllegalStateException e) {
            throw new IOException("the request has ended", e);
        } finally {
            inUse.unlock();
        }
    }

    /** The wait has a limit, because the reading thread may need a lock of the container. */
    private void end() {
        hasEnded = true;
        events.release();
        try {
            if (inUse.tryLock(END_MILLIS, TimeUnit.MILLISECONDS)) {
                inUse.unlock();
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    @Override
    public void onDataAvailable() {
        events.release();
    }

    @Override
    public void onAllDataRead() {
        events.release();
    }

    @Override
    public void onError(Throwable error) {
        end();
        try {
            async.complete();
        } catch (IllegalStateException completed) {
            // The container reports an error to both listeners.
        }
    }

    @Override
    public void onError(AsyncEvent event) {
        onError(event.getThrowable());
    }

    @Override
    public void onComplete(AsyncEvent event) {
        end();
    }

    @Override
    public void onTimeout(AsyncEvent event) {}

    @Override
    public void onStartAsync(AsyncEvent event) {}
}
