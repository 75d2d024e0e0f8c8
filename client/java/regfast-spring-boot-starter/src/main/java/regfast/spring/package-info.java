// SPDX-License-Identifier: MIT

/**
 * The Spring Boot starter, for Boot 4. With the property {@code regfast.registries}, an application
 * registers itself, and its load-balanced clients send each request with the header {@code
 * Regfast-Key} to the owner of that key. See docs/reference/spring.md.
 */
package regfast.spring;
