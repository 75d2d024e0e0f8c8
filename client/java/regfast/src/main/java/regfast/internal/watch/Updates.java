// SPDX-License-Identifier: MIT
package regfast.internal.watch;

import com.dynatrace.hash4j.hashing.Hasher64;
import com.dynatrace.hash4j.hashing.Hashing;
import java.net.ProtocolException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.SortedMap;
import java.util.TreeMap;
import regfast.Member;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.internal.Names;
import regfast.internal.ring.GroupSnapshot;
import regfast.internal.ring.Placement;
import regfast.internal.watch.Listing.Entry;
import regfast.internal.wire.Decoder;
import regfast.internal.wire.Encoder;
import regfast.internal.wire.ListedMember;

/** Assembles the pages of a WATCH into listings, and verifies their digests. It does no I/O. */
final class Updates {
    private static final Hasher64 XXH3 = Hashing.xxh3_64();

    // The approximate bytes that a copy needs beside its texts.
    private static final int REMOVAL_SIZE = 96;
    private static final int MEMBER_SIZE = 512;
    private static final int PAIR_SIZE = 112;
    private static final int PIN_SIZE = 20;

    private final long maxSize;
    private Listing received;

    /** The listing to which the changes apply; null between updates. */
    private Listing base;

    private final SortedMap<String, Optional<Entry>> changes = new TreeMap<>(Names.BYTEWISE);
    private long changesSize;

    Updates(Listing known, long maxSize) {
        this.received = known;
        this.maxSize = maxSize;
    }

    /** Returns the last complete update. It stays the same object after an empty one. */
    Listing received() {
        return received;
    }

    boolean isComplete() {
        return base == null;
    }

    /**
     * Applies one page. After an exception the stream cannot go on.
     *
     * @throws RegfastException with LIMIT if the group exceeds the budget
     */
    void apply(Decoder page) throws ProtocolException {
        long instance = page.u64();
        long version = page.u64();
        long digest = page.u64();
        boolean isSnapshot = page.flag();
        boolean hasMore = page.flag();
        int count = page.u16();
        Listing header =
                new Listing(received.group(), instance, version, digest, page.name(), List.of());
        if (isSnapshot) {
            base = header;
            discardChanges();
        } else if (base == null) {
            base = received;
        }
        Decoder.require(
                instance == base.instance() && header.placement().equals(base.placement()),
                "changes to an unknown snapshot");
        for (int i = 0; i < count; i++) {
            readChange(page);
            checkSize(changesSize);
        }
        page.end();
        if (!hasMore) {
            complete(header);
        }
    }

    private void discardChanges() {
        changes.clear();
        changesSize = 0;
    }

    private void readChange(Decoder page) throws ProtocolException {
        boolean isRemoval = page.flag();
        if (isRemoval) {
            String id = page.name();
            changes.put(id, Optional.empty());
            changesSize += REMOVAL_SIZE + id.length();
            return;
        }
        byte[] record = page.bytes(page.u16());
        Member member = ListedMember.decode(record);
        int pairs = member.metadata().size();
        int size =
                MEMBER_SIZE + record.length + pairs * PAIR_SIZE + member.pins().size() * PIN_SIZE;
        changes.put(member.id(), Optional.of(new Entry(member, digestOf(member), size)));
        changesSize += size;
    }

    private void complete(Listing header) throws ProtocolException {
        List<Entry> entries = merge();
        Listing next =
                new Listing(
                        header.group(),
                        header.instance(),
                        header.version(),
                        header.digest(),
                        header.placement(),
                        entries);
        checkSize(entries.stream().mapToLong(Entry::size).sum());
        GroupSnapshot.checkBudget(next.group(), next.placement(), next.members(), maxSize);
        long sum = entries.stream().mapToLong(Entry::digest).sum();
        long digest = sum == 0 ? 0 : hash(new Encoder().u64(sum).name(next.placement()));
        Decoder.require(digest == next.digest(), "a digest that its members do not give");
        if (!next.equals(received)) {
            received = next;
        }
        base = null;
        discardChanges();
    }

    private List<Entry> merge() {
        List<Entry> merged = new ArrayList<>();
        List<Entry> rest = base.entries();
        for (Map.Entry<String, Optional<Entry>> change : changes.entrySet()) {
            int index = Listing.indexOf(rest, change.getKey());
            int before = index >= 0 ? index : -index - 1;
            merged.addAll(rest.subList(0, before));
            change.getValue().ifPresent(merged::add);
            rest = rest.subList(index >= 0 ? index + 1 : before, rest.size());
        }
        merged.addAll(rest);
        return List.copyOf(merged);
    }

    private void checkSize(long size) {
        if (size > maxSize) {
            throw new RegfastException(
                    Code.LIMIT,
                    ("group '%s' is too large: it needs at least %s bytes for its members, allowed"
                                    + " %s; use less metadata, or raise maxCopyMemory")
                            .formatted(received.group(), size, maxSize));
        }
    }

    private long digestOf(Member member) {
        if (!member.inRing()) {
            return 0;
        }
        Encoder fields = new Encoder().name(base.group()).name(member.id());
        fields.name(member.address()).u32(member.weight());
        if (Placement.of(base.placement()) == null) { // only v2 and crc32 have no hash keys
            fields.name(member.hashKey().isEmpty() ? member.id() : member.hashKey());
        }
        if (!member.zone().isEmpty()) {
            fields.name(member.zone());
        }
        long digest = hash(fields);
        if (!member.disabledPoints().isEmpty()) {
            byte[] digits = Names.bytes(member.disabledPoints());
            digest += hash(new Encoder().name(member.id()).u8('d').bytes(digits));
        }
        for (long position : member.pins()) {
            digest += hash(new Encoder().name(member.id()).u8('p').u64(position));
        }
        return digest;
    }

    private static long hash(Encoder bytes) {
        return XXH3.hashBytesToLong(bytes.toBytes());
    }
}
