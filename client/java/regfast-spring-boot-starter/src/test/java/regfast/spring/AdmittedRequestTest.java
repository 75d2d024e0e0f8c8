// SPDX-License-Identifier: MIT
package regfast.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import jakarta.servlet.DispatcherType;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.http.HttpFilter;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.time.Duration;
import java.util.concurrent.Callable;
import org.apache.catalina.Context;
import org.apache.catalina.startup.Tomcat;
import org.apache.tomcat.util.descriptor.web.FilterDef;
import org.apache.tomcat.util.descriptor.web.FilterMap;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.context.request.async.DeferredResult;
import org.springframework.web.context.support.GenericWebApplicationContext;
import org.springframework.web.servlet.DispatcherServlet;
import regfast.Admission;

/**
 * A real Tomcat runs the request. The test takes the place of the timers, so that it can check for
 * a cancellation just before and after the dispatch of a Callable's result.
 */
@Timeout(300)
class AdmittedRequestTest {
    @RestController
    static final class Routes {
        /** Without a body, the response is not committed before the request completes. */
        @PostMapping("/write")
        Callable<Void> write() {
            return () -> null;
        }

        @PostMapping("/poll")
        Callable<DeferredResult<String>> poll() {
            return DeferredResult::new;
        }
    }

    private static final class MovingKey implements Admission {
        private volatile Runnable cancelUnlessWorking;

        void check(int times) {
            for (int i = 0; i < times; i++) {
                cancelUnlessWorking.run();
            }
        }

        @Override
        public boolean isKeyMoved() {
            return true;
        }

        @Override
        public void onKeyMoved(Runnable action) {
            cancelUnlessWorking = action;
        }

        @Override
        public void onOverdue(Runnable action) {}

        @Override
        public void close() {}
    }

    @SuppressWarnings("serial")
    private final class CheckingFilter extends HttpFilter {
        @Override
        protected void doFilter(
                HttpServletRequest request, HttpServletResponse response, FilterChain chain)
                throws IOException, ServletException {
            if (request.getAttribute(AdmittedRequest.ATTRIBUTE)
                    instanceof AdmittedRequest admitted) {
                key.check(checksBeforeDispatch);
                admitted.resume(request, response, chain);
                key.check(checksAfterDispatch);
            } else {
                new AdmittedRequest(request, response, key, Duration.ofDays(1)).serve(chain);
            }
        }
    }

    private final Tomcat tomcat = new Tomcat();
    private final MovingKey key = new MovingKey();
    private volatile int checksBeforeDispatch;
    private volatile int checksAfterDispatch;

    @BeforeEach
    void start() throws Exception {
        tomcat.setBaseDir("target/tomcat");
        tomcat.setSilent(true);
        tomcat.setPort(0);
        tomcat.getConnector().setProperty("address", "127.0.0.1");
        Context context = tomcat.addContext("", null);

        GenericWebApplicationContext beans = new GenericWebApplicationContext();
        beans.registerBean(Routes.class, Routes::new);
        Tomcat.addServlet(context, "routes", new DispatcherServlet(beans)).setAsyncSupported(true);
        context.addServletMapping("/", "routes");

        FilterDef filter = new FilterDef();
        filter.setFilterName("checking");
        filter.setFilter(new CheckingFilter());
        filter.setAsyncSupported("true");
        context.addFilterDef(filter);
        FilterMap mapping = new FilterMap();
        mapping.setFilterName("checking");
        mapping.addURLPattern("/*");
        mapping.setDispatcher(DispatcherType.REQUEST.name());
        mapping.setDispatcher(DispatcherType.ASYNC.name());
        context.addFilterMap(mapping);
        tomcat.start();
    }

    @AfterEach
    void stop() throws Exception {
        tomcat.stop();
        tomcat.destroy();
    }

    /** Returns the status of the response. */
    private int post(String path) throws IOException {
        URI uri = URI.create("http://127.0.0.1:" + tomcat.getConnector().getLocalPort() + path);
        HttpURLConnection connection = (HttpURLConnection) uri.toURL().openConnection();
        try {
            connection.setRequestMethod("POST");
            connection.setReadTimeout(20_000); // Tomcat itself answers 503 after 30 seconds
            return connection.getResponseCode();
        } finally {
            connection.disconnect();
        }
    }

    @Test
    void aFinishedCallableIsAcknowledged() throws Exception {
        checksBeforeDispatch = 1;
        assertEquals(200, post("/write"));
    }

    @Test
    void aFinishedDispatchIsAcknowledged() throws Exception {
        checksAfterDispatch = 1;
        assertEquals(200, post("/write"));
    }

    @Test
    void aKeyWaitsOnlyOnceForTheContainer() throws Exception {
        checksBeforeDispatch = 2;
        assertEquals(503, post("/write"));
    }

    @Test
    void aSuspendedRequestIsCanceledAtOnce() throws Exception {
        checksAfterDispatch = 1;
        assertEquals(503, post("/poll"));
    }
}
