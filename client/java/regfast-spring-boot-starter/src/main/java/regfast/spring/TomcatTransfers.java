// SPDX-License-Identifier: MIT
package regfast.spring;

import jakarta.servlet.ServletContext;
import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import org.apache.catalina.Context;
import org.apache.catalina.Globals;
import org.apache.catalina.WebResourceRoot;
import org.apache.catalina.core.StandardContext;
import org.apache.catalina.startup.Tomcat;

/**
 * Receives transfers in a context of its own, because Tomcat runs no filter outside the context
 * path and the servlet path. A second servlet would make Spring Security 6 refuse its path
 * patterns.
 */
@SuppressWarnings("serial") // it is never serialized
final class TomcatTransfers extends HttpServlet {
    private final String prefix;
    private final TransferFilter filter;

    private TomcatTransfers(String prefix, TransferFilter filter) {
        this.prefix = prefix;
        this.filter = filter;
    }

    static void install(ServletContext servletContext, TransferFilter filter) {
        Context application =
                ((WebResourceRoot) servletContext.getAttribute(Globals.RESOURCES_ATTR))
                        .getContext();
        if (!application.getPath().isEmpty()) {
            new TomcatTransfers("", filter).addBeside(application);
        }
        if (application.findServletMapping("/") == null) {
            new TomcatTransfers(application.getPath(), filter).addBeside(application);
        }
    }

    @SuppressWarnings("deprecation") // Only recent versions of Tomcat have addServletMapping.
    private void addBeside(Context application) {
        String path = prefix + "/.regfast";
        if (application.getParent().findChild(path) != null) {
            return;
        }
        StandardContext context = new StandardContext();
        context.setPath(path);
        context.setParentClassLoader(application.getParentClassLoader());
        context.addLifecycleListener(new Tomcat.FixContextListener());
        // These searches for leaks would only warn that they have no access to the JDK.
        context.setClearReferencesRmiTargets(false);
        context.setClearReferencesThreadLocals(false);
        Tomcat.addServlet(context, "transfers", this).setAsyncSupported(true);
        context.addServletMappingDecoded("/", "transfers");
        application.getParent().addChild(context);
    }

    @Override
    protected void service(HttpServletRequest request, HttpServletResponse response)
            throws IOException {
        if (!filter.receive(prefix, request, response)) {
            response.setStatus(HttpServletResponse.SC_NOT_FOUND);
        }
    }
}
