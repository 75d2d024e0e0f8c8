// SPDX-License-Identifier: MIT
package regfast.spring;

import jakarta.servlet.AsyncContext;
import jakarta.servlet.AsyncEvent;
import jakarta.servlet.AsyncListener;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletOutputStream;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.io.PrintWriter;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.springframework.web.context.request.NativeWebRequest;
import org.springframework.web.context.request.async.AsyncRequestNotUsableException;
import org.springframework.web.context.request.async.CallableProcessingInterceptor;
import org.springframework.web.context.request.async.DeferredResult;
import org.springframework.web.context.request.async.DeferredResultProcessingInterceptor;
import org.springframework.web.context.request.async.WebAsyncManager;
import org.springframework.web.context.request.async.WebAsyncUtils;
import regfast.Admission;
import regfast.http.OwnershipGuard;

/**
 * A servlet request at an exclusive member. It keeps its key until it has completed, and is
 * canceled by the rules of "When a key moves" in docs/reference/spring.md. The error is always
 * written in a dispatch of the container, so that it cannot mix with the handler's response.
 */
final class AdmittedRequest {
    static final String ATTRIBUTE = AdmittedRequest.class.getName();

    private final HttpServletRequest request;
    private final HttpServletResponse response;
    private final Admission admission;
    private final Duration tenthOfLimit;
    private final boolean isGet;
    private final boolean isReadOnly;
    private final boolean isTomcat;
    private final KeyedWork.Scope scope = new KeyedWork.Scope();

    // These are guarded by the monitor. The container recycles a complete request.
    private final Map<Thread, KeyedWork> threads = new HashMap<>();
    private Runnable wakeUp; // dispatches the request while it is suspended
    private boolean isReplyPending; // the work has ended, but the container has yet to reply
    private boolean isComplete;
    private boolean isAborted;

    private volatile DeferredResult<?> deferred;
    private volatile boolean isCanceled;
    private volatile boolean isStream;

    AdmittedRequest(
            HttpServletRequest request,
            HttpServletResponse response,
            Admission admission,
            Duration limit) {
        this.request = request;
        this.response = response;
        this.admission = admission;
        this.tenthOfLimit = limit.dividedBy(10);
        this.isGet = request.getMethod().equals("GET");
        this.isReadOnly = OwnershipGuard.isReadOnly(request.getMethod());
        this.isTomcat = ServletConfiguration.isTomcat(request.getServletContext());
    }

    void serve(FilterChain chain) throws IOException, ServletException {
        AsyncEvents events = new AsyncEvents();
        try {
            request.setAttribute(ATTRIBUTE, this);
            WebAsyncManager manager = WebAsyncUtils.getAsyncManager(request);
            manager.registerCallableInterceptor(ATTRIBUTE, events);
            manager.registerDeferredResultInterceptor(ATTRIBUTE, events);
            // This action must not wait for the container, which may be closing the admission.
            admission.onOverdue(() -> after(Duration.ZERO, this::overdue));
            if (!isReadOnly) {
                admission.onKeyMoved(this::cancelUnlessWorking);
            }
            dispatch(
                    isTomcat ? TomcatWebSocket.intercept(request, admission) : request,
                    new Response(),
                    chain);
        } finally {
            if (request.isAsyncStarted()) {
                request.getAsyncContext().addListener(events);
                wakeUpIfCanceled();
            } else {
                complete();
            }
        }
    }

    /** Runs an asynchronous dispatch. */
    void resume(ServletRequest wrappedRequest, ServletResponse wrappedResponse, FilterChain chain)
            throws IOException, ServletException {
        try {
            dispatch(wrappedRequest, wrappedResponse, chain);
        } finally {
            // Jetty does not report the completion of an aborted response.
            if (!isTomcat && !request.isAsyncStarted()) {
                complete();
            }
        }
        wakeUpIfCanceled();
    }

    private void dispatch(
            ServletRequest wrappedRequest, ServletResponse wrappedResponse, FilterChain chain)
            throws IOException, ServletException {
        setWakeUp(null);
        deferred = null;
        try {
            enter();
            chain.doFilter(wrappedRequest, wrappedResponse);
        } catch (IOException | ServletException | RuntimeException e) {
            if (!isCanceled) {
                throw e;
            }
        } finally {
            exit(!request.isAsyncStarted());
        }
        if (request.isAsyncStarted()) {
            DeferredResult<?> result = deferred;
            AsyncContext async = request.getAsyncContext();
            setWakeUp(
                    result == null ? async::dispatch : () -> result.setErrorResult(cancellation()));
        } else if (isCanceled) {
            fail();
        }
    }

    private synchronized void enter() throws IOException {
        checkNotCanceled();
        isReplyPending = false;
        threads.computeIfAbsent(
                Thread.currentThread(), thread -> new KeyedWork(admission.retain(), scope));
    }

    private synchronized void exit(boolean hasReply) {
        isReplyPending |= hasReply; // a Callable can end before the dispatch that started it
        KeyedWork work = threads.remove(Thread.currentThread());
        if (work != null) {
            work.close();
        }
    }

    private void overdue() {
        if (isGet) {
            cancel();
        } else if (isReadOnly) {
            after(tenthOfLimit.multipliedBy(6), this::cancelUnlessWorking);
        }
        synchronized (this) {
            if (!isComplete && isTomcat) {
                TomcatConnection.breakReads(request);
            }
        }
    }

    /** The key has to wait for a running handler anyway, whose reply may acknowledge a write. */
    private void cancelUnlessWorking() {
        synchronized (this) {
            boolean isWorking = !threads.isEmpty() || isReplyPending;
            isReplyPending = false; // it counts once, because the container may have no free thread
            if (!isComplete && isWorking && !response.isCommitted()) {
                // No check coincides with the break of the reads, whose error it could abort.
                after(tenthOfLimit.multipliedBy(2), this::cancelUnlessWorking);
                return;
            }
        }
        cancel();
    }

    private void cancel() {
        synchronized (this) {
            if (isComplete || isCanceled) {
                return;
            }
            isCanceled = true;
            // Running work has its own admissions, so the key need not wait for the container.
            after(tenthOfLimit, admission::close);
            // The handler may still commit the response, by closing a stream that it has.
            response.setStatus(HttpServletResponse.SC_SERVICE_UNAVAILABLE);
            abortIfCommitted();
            if (isGet) {
                scope.interrupt();
            }
        }
        wakeUpIfCanceled();
    }

    private synchronized Runnable setWakeUp(Runnable next) {
        Runnable previous = wakeUp;
        wakeUp = next;
        return previous;
    }

    private void wakeUpIfCanceled() {
        Runnable action = isCanceled ? setWakeUp(null) : null;
        if (action == null) {
            return;
        }
        try {
            action.run();
        } catch (IllegalStateException ended) {
            // The application has dispatched or completed the request meanwhile.
        }
    }

    private synchronized boolean abortIfCommitted() {
        if (!isAborted && isTomcat && response.isCommitted()) {
            isAborted = TomcatConnection.abortResponse(request);
        }
        return isAborted;
    }

    private void fail() throws IOException {
        if (!response.isCommitted()) {
            response.reset();
            OwnershipFilter.write(OwnershipGuard.cancellation(), response);
        } else if (!abortIfCommitted()) {
            throw cancellation(); // every container then aborts the response, but logs an error
        }
    }

    private void complete() {
        synchronized (this) {
            isComplete = true;
            wakeUp = null;
        }
        admission.close();
    }

    private void checkNotCanceled() throws IOException {
        if (isCanceled) {
            throw cancellation();
        }
    }

    /** Spring MVC writes no response of its own for this type. */
    private static IOException cancellation() {
        return new AsyncRequestNotUsableException("the key is moving to another member");
    }

    private static void after(Duration delay, Runnable action) {
        CompletableFuture.delayedExecutor(delay.toNanos(), TimeUnit.NANOSECONDS, Runnable::run)
                .execute(action);
    }

    /** Recognizes an event stream, and lets no response begin after a cancellation. */
    private final class Response extends AdmittedResponse {
        Response() {
            super(response);
        }

        @Override
        public void setContentType(String type) {
            super.setContentType(type);
            recognizeStream();
        }

        @Override
        public ServletOutputStream getOutputStream() throws IOException {
            beforeWrite();
            return super.getOutputStream();
        }

        @Override
        public PrintWriter getWriter() throws IOException {
            beforeWrite();
            return super.getWriter();
        }

        @Override
        public void flushBuffer() throws IOException {
            beforeWrite();
            super.flushBuffer();
        }

        private void beforeWrite() throws IOException {
            checkNotCanceled();
            recognizeStream();
        }

        private void recognizeStream() {
            if (isGet && !isStream && OwnershipGuard.isEventStream("GET", getContentType())) {
                isStream = true;
                admission.markStream();
                admission.onKeyMoved(AdmittedRequest.this::cancel);
            }
        }
    }

    private final class AsyncEvents
            implements AsyncListener,
                    CallableProcessingInterceptor,
                    DeferredResultProcessingInterceptor {
        @Override
        public <T> void preProcess(NativeWebRequest web, Callable<T> task) throws IOException {
            enter();
        }

        @Override
        public <T> void preProcess(NativeWebRequest web, DeferredResult<T> result) {
            deferred = result;
        }

        @Override
        public <T> void postProcess(NativeWebRequest web, Callable<T> task, Object result) {
            exit(true);
        }

        @Override
        public void onComplete(AsyncEvent event) {
            complete();
        }

        @Override
        public void onStartAsync(AsyncEvent event) {
            event.getAsyncContext().addListener(this); // each cycle forgets its listeners
        }

        @Override
        public void onTimeout(AsyncEvent event) {}

        @Override
        public void onError(AsyncEvent event) {}
    }
}
