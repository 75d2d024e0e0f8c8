// SPDX-License-Identifier: MIT

/** Finds the server that owns a key, and registers servers with a regfast registry. */
module regfast {
    requires com.dynatrace.hash4j;
    requires transitive java.net.http;
    requires static jdk.httpserver;

    exports regfast;
    exports regfast.http;
    exports regfast.testing;
}
