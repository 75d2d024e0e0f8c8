// SPDX-License-Identifier: MIT

/** Starts a real registry for the tests of a service, with any test framework. */
package regfast.testing;
