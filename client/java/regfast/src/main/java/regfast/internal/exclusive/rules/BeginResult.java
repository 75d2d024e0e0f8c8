// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

/**
 * The machine's decision about an arriving envelope.
 *
 * @param arrival null if the reply is final; otherwise the host must call {@link Machine#end}
 */
public record BeginResult(Arrival arrival, Reply reply) {
    BeginResult(Arrival arrival) {
        this(arrival, Reply.OK);
    }

    public BeginResult(Reply reply) {
        this(null, reply);
    }
}
