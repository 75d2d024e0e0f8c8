// SPDX-License-Identifier: MIT

/**
 * Sends HTTP requests to the owners of their keys, and refuses those for other members.
 *
 * <p>{@link regfast.http.RoutingClient} and {@link regfast.http.OwnershipHandler} do that for the
 * JDK's client and server. {@link regfast.http.Route} and {@link regfast.http.OwnershipGuard} have
 * the same rules for other frameworks. Both sides work with the libraries for other languages.
 */
package regfast.http;
