// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import static java.lang.System.Logger.Level.WARNING;

import com.dynatrace.hash4j.hashing.HashStream64;
import com.dynatrace.hash4j.hashing.Hashing;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import regfast.Member;
import regfast.internal.exclusive.rules.Arcs;
import regfast.internal.exclusive.rules.Listing;
import regfast.internal.exclusive.rules.Listing.Version;
import regfast.internal.exclusive.rules.Name;
import regfast.internal.exclusive.rules.Status;
import regfast.internal.exclusive.rules.View;
import regfast.internal.handover.MemberLog;
import regfast.internal.lifecycle.Fields;
import regfast.internal.ring.GroupSnapshot;
import regfast.internal.ring.Ring;

/** Turns snapshots into the machine's views, and keeps a ring that has not changed. */
final class Views {
    private final MemberLog log;
    private GroupSnapshot snapshot;
    private Map<String, Listing> members;
    private Arcs ring = Arcs.EMPTY;

    Views(MemberLog log) {
        this.log = log;
    }

    View of(GroupSnapshot latest, boolean isCurrent, String ownAddress) {
        if (latest != snapshot) {
            convert(latest);
            snapshot = latest;
        }
        return new View(isCurrent, ownAddress, members, ring);
    }

    private void convert(GroupSnapshot latest) {
        boolean hasWarned = snapshot != null && !snapshot.isLocal();
        if (!latest.isLocal() && !hasWarned) {
            log.log(
                    WARNING,
                    "the exclusive handover moves no keys, because it needs the placement v2 or"
                            + " crc32, not "
                            + latest.placement());
        }
        members = new LinkedHashMap<>();
        latest.members().forEach(member -> members.put(member.id(), listing(member)));
        if (snapshot == null || latest.ring() != snapshot.ring()) {
            ring = arcs(latest.ring());
        }
    }

    private static Arcs arcs(Ring ring) {
        if (!ring.isComputed()) {
            return Arcs.EMPTY;
        }
        List<Listing> owners = ring.members().stream().map(Views::listing).toList();
        Ring.Table table = ring.table();
        return new Arcs(ring.placement(), owners, table.lasts(), table.owners());
    }

    static Listing listing(Member member) {
        Listing.State state =
                switch (member.state()) {
                    case LEFT -> Listing.State.LEFT;
                    case FAILED -> Listing.State.FAILED;
                    default -> Listing.State.RUNNING;
                };
        String status = member.metadata().get(Metadata.STATUS_KEY);
        boolean isUnknown = member.metadata().getOrDefault(Metadata.VERSION_KEY, "").isEmpty();
        Version version = isUnknown ? Version.UNKNOWN : Version.V2;
        return new Listing(
                new Name(member.id(), member.instance()),
                member.address(),
                state,
                status == null ? Version.NONE : version,
                Fields.JOINING.equals(status),
                member.healthy(),
                Status.isAtRest(status),
                pointsDigest(member));
    }

    /** Returns 0 only for a member outside the ring. */
    private static long pointsDigest(Member member) {
        if (!member.inRing()) {
            return 0;
        }
        HashStream64 digest = Hashing.xxh3_64().hashStream();
        digest.putInt(member.weight());
        digest.putString(member.disabledPoints());
        member.pins().forEach(digest::putLong);
        return digest.getAsLong() | 1;
    }
}
