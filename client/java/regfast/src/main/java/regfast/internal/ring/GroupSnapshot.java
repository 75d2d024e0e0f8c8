// SPDX-License-Identifier: MIT
package regfast.internal.ring;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Arrays;
import java.util.Collections;
import java.util.EnumMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.ToIntFunction;
import regfast.ClusterState;
import regfast.Member;
import regfast.Owner;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.Snapshot;
import regfast.internal.Names;

/** One version of a group, with its ring and the results of its lookups. */
public final class GroupSnapshot implements Snapshot {
    // The limits of one ring. Those of a registry are lower.
    private static final int MAX_MEMBERS = 1 << 20;
    private static final long MAX_WEIGHT = 1 << 27;

    /** What a registry counts for a point of crc32, so that all libraries accept the same rings. */
    private static final int BYTES_PER_POINT = 13;

    private final String group;
    private final String placement;
    private final List<Member> members;
    private final List<String> ids;
    private final long digest;
    private final long fencingToken;
    private final long registryInstance;
    private final long maxRingBytes;
    private final Ring ring;

    /** The result for each state and each member of the ring, so that no lookup allocates one. */
    private final Map<ClusterState, Owner[]> owners;

    private volatile Ring nextRing; // is written with the lock of this snapshot

    private GroupSnapshot(
            String group,
            String wirePlacement,
            List<Member> members,
            long digest,
            long fencingToken,
            long registryInstance,
            GroupSnapshot previous,
            long maxRingBytes) {
        this.group = group;
        this.placement = Placement.of(wirePlacement) == Placement.V2 ? "v2" : wirePlacement;
        this.members = List.copyOf(members);
        this.ids = members.stream().map(Member::id).toList();
        this.digest = digest;
        this.fencingToken = fencingToken;
        this.registryInstance = registryInstance;
        this.maxRingBytes = maxRingBytes;
        boolean isComparable = previous != null && previous.placement.equals(placement);
        Ring old = isComparable ? previous.ring : Ring.EMPTY;
        ring = Ring.of(Placement.of(placement), inRing(members), Member::weight, old);
        boolean isSame = isComparable && ring == old && previous.fencingToken == fencingToken;
        owners = isSame ? previous.owners : makeOwners();
    }

    /**
     * Builds a snapshot that replaces another.
     *
     * @param members sorted by the bytes of their ids
     * @param previous null for the first one
     * @throws RegfastException with {@code LIMIT} if the ring is too large
     */
    public static GroupSnapshot of(
            String group,
            String wirePlacement,
            List<Member> members,
            long digest,
            long fencingToken,
            long registryInstance,
            GroupSnapshot previous,
            long maxRingBytes) {
        checkBudget(group, wirePlacement, members, maxRingBytes);
        var snapshot =
                new GroupSnapshot(
                        group,
                        wirePlacement,
                        members,
                        digest,
                        fencingToken,
                        registryInstance,
                        previous,
                        maxRingBytes);
        if (previous != null) {
            previous.dropCachesExcept(snapshot.ring);
        }
        return snapshot;
    }

    /** Releases the tables of the ring and of the next ring. */
    public void dropCaches() {
        dropCachesExcept(Ring.EMPTY);
    }

    private void dropCachesExcept(Ring kept) {
        for (Ring old : Arrays.asList(ring, nextRing)) {
            if (old != null && old != kept) {
                old.dropCache();
            }
        }
    }

    /** Throws what {@link #of} would throw, without building a ring. */
    public static void checkBudget(
            String group, String wirePlacement, List<Member> members, long maxRingBytes) {
        checkRing(group, wirePlacement, inRing(members), Member::weight, maxRingBytes);
    }

    private static void checkRing(
            String group,
            String name,
            List<Member> members,
            ToIntFunction<Member> weightOf,
            long maxBytes) {
        Placement placement = Placement.of(name);
        long weight = members.stream().mapToLong(weightOf::applyAsInt).sum();
        if (placement == Placement.CRC32 && weight * BYTES_PER_POINT > maxBytes) {
            throw new RegfastException(
                    Code.LIMIT,
                    ("group '%s' is too large: it needs at least %s bytes for its ring, allowed %s;"
                                    + " use smaller weights, or raise maxCopyMemory")
                            .formatted(group, weight * BYTES_PER_POINT, maxBytes));
        }
        if (placement != null && (weight > MAX_WEIGHT || members.size() > MAX_MEMBERS)) {
            throw new RegfastException(
                    Code.LIMIT,
                    ("group '%s' is too large: its ring has %s members with a weight of %s,"
                                    + " allowed %s and %s; check the registry")
                            .formatted(group, members.size(), weight, MAX_MEMBERS, MAX_WEIGHT));
        }
    }

    private static List<Member> inRing(List<Member> members) {
        return members.stream().filter(Member::inRing).toList();
    }

    private Map<ClusterState, Owner[]> makeOwners() {
        var result = new EnumMap<ClusterState, Owner[]>(ClusterState.class);
        for (ClusterState state : ClusterState.values()) {
            result.put(
                    state,
                    ring.members().stream()
                            .map(m -> new Owner(m.id(), m.address(), fencingToken, state))
                            .toArray(Owner[]::new));
        }
        return result;
    }

    /** Returns the instance of the registry that has sent this version. */
    public long registryInstance() {
        return registryInstance;
    }

    public Ring ring() {
        return ring;
    }

    /**
     * Returns the ring after the announced handovers, which is {@link #ring} without any.
     *
     * @throws RegfastException with {@code LIMIT} if it is too large
     */
    public synchronized Ring nextRing() {
        if (nextRing == null) {
            List<Member> next = NextRing.members(members);
            checkRing(group, placement, next, NextRing::weightOf, maxRingBytes);
            nextRing = Ring.of(ring.placement(), next, NextRing::weightOf, ring);
        }
        return nextRing;
    }

    /** Returns the owner of a key, or null unless the ring is computed. */
    public Owner owner(byte[] key, ClusterState state) {
        return ring.isComputed()
                ? ownerAt(ring.owner(ring.placement().position(key)), state)
                : null;
    }

    /** Is like {@link #owner(byte[], ClusterState)}. */
    public Owner owner(String key, ClusterState state) {
        return ring.isComputed()
                ? ownerAt(ring.owner(ring.placement().position(key)), state)
                : null;
    }

    Owner ownerAt(int index, ClusterState state) {
        return owners.get(state)[index];
    }

    /** Returns the replica set of a key. The ring must be computed. */
    public List<Owner> owners(byte[] key, int count, boolean acrossZones, ClusterState state) {
        long position = ring.placement().position(key);
        int[] found =
                acrossZones ? ring.zones().owners(position, count) : ring.owners(position, count);
        return Arrays.stream(found).mapToObj(index -> ownerAt(index, state)).toList();
    }

    /** Returns the error of a lookup in an empty ring. */
    public RegfastException emptyRing() {
        return new RegfastException(
                Code.NOT_FOUND, "group '" + group + "' has no member in its ring");
    }

    @Override
    public String group() {
        return group;
    }

    @Override
    public String placement() {
        return placement;
    }

    @Override
    public List<Member> members() {
        return members;
    }

    @Override
    public Optional<Member> member(String id) {
        int index = Collections.binarySearch(ids, id, Names.BYTEWISE);
        return index < 0 ? Optional.empty() : Optional.of(members.get(index));
    }

    @Override
    public long digest() {
        return digest;
    }

    @Override
    public long fencingToken() {
        return fencingToken;
    }

    @Override
    public boolean isLocal() {
        return ring.placement() != null;
    }

    @Override
    public Member match(byte[] key) {
        return ownerIn(ring, key);
    }

    @Override
    public Member match(String key) {
        return match(key.getBytes(UTF_8));
    }

    @Override
    public Member nextOwner(byte[] key) {
        return ownerIn(nextRing(), key);
    }

    @Override
    public Member nextOwner(String key) {
        return nextOwner(key.getBytes(UTF_8));
    }

    private Member ownerIn(Ring among, byte[] key) {
        if (among.isEmpty()) {
            throw emptyRing();
        }
        if (!among.isComputed()) {
            throw new UnsupportedOperationException(
                    "only a registry computes the placement '%s' of the group '%s'; ask the watch"
                            .formatted(placement, group));
        }
        return latestRecord(among, among.owner(among.placement().position(key)));
    }

    @Override
    public Member randomMember() {
        if (ring.isEmpty()) {
            throw emptyRing();
        }
        return latestRecord(ring, ring.randomMember(ThreadLocalRandom.current()));
    }

    private Member latestRecord(Ring among, int index) {
        return member(among.members().get(index).id()).orElseThrow();
    }

    @Override
    public String toString() {
        return "Snapshot[group=%s, placement=%s, members=%s]".formatted(group, placement, ids);
    }
}
