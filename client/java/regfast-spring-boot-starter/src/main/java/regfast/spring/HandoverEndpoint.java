// SPDX-License-Identifier: MIT
package regfast.spring;

import java.net.URI;
import java.util.regex.Pattern;

/** Recognizes the endpoint of the exclusive handover, which a gateway must not pass on. */
final class HandoverEndpoint {
    /** A member may have a context path, so the segment can be anywhere in the path. */
    private static final Pattern SEGMENT =
            Pattern.compile("/(\\.regfast|regfast\\.v1\\.Handover)[/;]");

    private HandoverEndpoint() {}

    /** Takes the URI of the outgoing request, because a route may rewrite the path. */
    static boolean matches(URI uri) {
        return uri.getPath() != null && SEGMENT.matcher(uri.getPath()).find();
    }
}
