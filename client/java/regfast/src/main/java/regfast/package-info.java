// SPDX-License-Identifier: MIT

/**
 * Finds the server that owns a key, and registers servers with a regfast registry.
 *
 * <p>The members of a group share its keys by consistent hashing. A {@link regfast.Client} asks a
 * registry for the owner of a key. A {@link regfast.Watch} keeps a copy of the group, and gives the
 * same answers without the network. A {@link regfast.Registration} makes this process a member.
 *
 * <pre>{@code
 * try (Client client = Client.builder("10.0.0.1,10.0.0.2,10.0.0.3").build()) {
 *     Watch web = client.watch("web");
 *     String address = web.match("alice").address();
 * }
 * }</pre>
 *
 * <p>A key is any sequence of bytes, and a {@code String} stands for its UTF-8 encoding. No
 * argument may be null. An invalid argument throws {@link java.lang.IllegalArgumentException}, and
 * any other failure is a {@link regfast.RegfastException}. All types but builders are thread-safe.
 *
 * <p>Later releases may add methods to the interfaces, so implement only those for callbacks.
 *
 * <p>Callbacks, and the stages that depend on a returned future, run in a thread pool of the
 * client. They may block without delaying a renewal or an update. The library logs to the {@link
 * java.lang.System.Logger} named {@code regfast}.
 */
package regfast;
