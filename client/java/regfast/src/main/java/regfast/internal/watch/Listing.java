// SPDX-License-Identifier: MIT
package regfast.internal.watch;

import java.util.Collections;
import java.util.List;
import java.util.Optional;
import regfast.Member;
import regfast.internal.Names;
import regfast.internal.wire.Encoder;

/**
 * One version of a group as a registry has sent it, without a ring.
 *
 * @param instance of the registry's process; 0 if the next update must be a snapshot
 * @param placement as the protocol spells it
 * @param entries sorted by id
 */
public record Listing(
        String group,
        long instance,
        long version,
        long digest,
        String placement,
        List<Entry> entries) {

    /**
     * A member, its part of the group's digest, and the bytes that it counts against the budget.
     */
    public record Entry(Member member, long digest, long size) {}

    static Listing empty(String group) {
        return new Listing(group, 0, 0, 0, "", List.of());
    }

    public List<Member> members() {
        return entries.stream().map(Entry::member).toList();
    }

    public Optional<Member> member(String id) {
        int index = indexOf(entries, id);
        return index < 0 ? Optional.empty() : Optional.of(entries.get(index).member());
    }

    /** Has the result of {@link Collections#binarySearch}. */
    static int indexOf(List<Entry> entries, String id) {
        return Collections.binarySearch(
                entries, null, (entry, _) -> Names.BYTEWISE.compare(entry.member().id(), id));
    }

    /** Returns the WATCH with which the same registry sends only what has changed since. */
    byte[] resumeRequest() {
        return new Encoder().name(group).u64(instance).u64(version).toBytes();
    }
}
