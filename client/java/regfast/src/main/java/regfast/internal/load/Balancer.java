// SPDX-License-Identifier: MIT
package regfast.internal.load;

import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.random.RandomGenerator;
import regfast.Member;
import regfast.internal.load.Decision.Candidate;
import regfast.internal.ring.GroupSnapshot;
import regfast.internal.ring.Placement;
import regfast.internal.ring.PointSets;
import regfast.internal.ring.Ring;
import regfast.internal.ring.Ring.Point;

/** Takes the steps of "A round" in docs/reference/rebalancing.md, without a clock or connection. */
final class Balancer {
    // Numbers of rounds.
    private static final int SMOOTHING = 4;
    private static final int SETTLED_AGE = 2;
    private static final int STREAK = 20;
    private static final int RECALLED = 2160;
    private static final int MAX_UNLISTED = 6;

    private static final double SIGNIFICANT = 0.05;
    private static final double FORGETTING = 0.9999;
    private static final double INHERITED_FORGETTING = 0.998;
    private static final double INHERITED_SHARE = 0.25;
    private static final int MAX_HOLDS = 2;
    private static final long MAX_REPORT = (1L << 53) - 1;

    private final Meter meter;
    private final long holdRounds;
    private final RandomGenerator random;
    private final List<Average> loads = new ArrayList<>(); // by number
    private final Average other = new Average();
    private final Average squares = new Average();
    private final Map<Integer, Double> remembered = new HashMap<>(); // by number

    private long report;
    private String disabled;
    private String move = "";
    private Ring ring; // null unless the member is in a v2 ring
    private List<Point> points = List.of();
    private int pins;
    private long hold;
    private long waited; // consecutive held rounds since the last move
    private double inheritedShare = INHERITED_SHARE; // of the fair load, for an inherited point
    private int streak; // steady rounds above the band, or if negative below it
    private long recalled; // rounds for which the last recall still counts
    private int unlisted;
    private boolean isOff;

    /**
     * What the member knows of its group.
     *
     * @param self the member with its id in that snapshot
     * @param isCurrent whether the copy is current, lists this instance, and the lease is joined
     * @param isTransferring whether the member sends or awaits a transfer
     */
    record View(GroupSnapshot snapshot, Member self, boolean isCurrent, boolean isTransferring) {}

    /** Is exponential, but starts as a plain mean. */
    private static final class Average {
        double value;
        int age;

        void add(double sample) {
            age = Math.min(age + 1, SMOOTHING);
            value += (sample - value) / age;
        }
    }

    /** The disabled points are those that the member inherits from an earlier instance. */
    Balancer(Meter meter, String disabled, long holdRounds, RandomGenerator random) {
        this.meter = meter;
        this.disabled = disabled;
        this.holdRounds = holdRounds;
        this.random = random;
    }

    /** Returns the load to report, which is 0 before the first round. */
    long report() {
        return report;
    }

    String disabledPoints() {
        return disabled;
    }

    /** Returns the load and the main peer of the last change of the points, or "". */
    String move() {
        return move;
    }

    String state() {
        if (isOff) {
            return "off";
        }
        return hold >= 0 ? "hold" : "active";
    }

    /** Takes the costs of the last minutes from the meter. Without a view, it only reports. */
    void round(double minutes, Optional<View> view) {
        hold--;
        recalled--;
        smooth(minutes);
        follow(view.filter(v -> v.self.inRing() && v.snapshot.ring().placement() == Placement.V2));
        waited = hold < 0 ? 0 : waited + 1;
        double load = other.value + loads.stream().mapToDouble(average -> average.value).sum();
        double error = Math.sqrt(squares.value / (2 * SMOOTHING));
        if (report == 0 || !isNear(load, report, 2 * error)) {
            report = Math.clamp(Math.round(load), 1, MAX_REPORT);
        }

        Optional<View> listed = view.filter(View::isCurrent);
        listed.ifPresent(v -> compareListing(v.self));
        Optional<Decision> decision = listed.flatMap(v -> prepareDecision(v, load, 3 * error));
        if (decision.isEmpty()) {
            return;
        }
        countStreak(decision.get());
        // Without a limit, a flapping member would keep all the others in their holds.
        boolean mayDecide = hold < 0 || waited > MAX_HOLDS * holdRounds;
        if (mayDecide && drawDecision()) {
            decide(decision.get(), view.orElseThrow());
        }
    }

    private boolean drawDecision() {
        if (streak == 0) { // within the band, a decision can only recall points
            return !disabled.isEmpty() && random.nextInt(STREAK) == 0;
        }
        return Math.abs(streak) >= STREAK && random.nextBoolean();
    }

    private void countStreak(Decision decision) {
        if (decision.isAbove()) {
            streak = Math.max(streak, 0) + 1;
        } else if (decision.isBelow()) {
            streak = Math.min(streak, 0) - 1;
        } else {
            streak = 0;
        }
    }

    private static boolean isNear(double load, long reported, double margin) {
        return Math.abs(load - (double) reported) <= SIGNIFICANT * (double) reported + margin;
    }

    private void smooth(double minutes) {
        double total = (double) meter.takeOther();
        other.add(total / minutes);
        for (int number = 0; number < loads.size(); number++) {
            double cost = (double) meter.takePoint(number);
            loads.get(number).add(cost / minutes);
            total += cost;
        }
        squares.add((total + meter.takeExcess()) / (minutes * minutes));
        remembered.replaceAll((number, load) -> load * FORGETTING);
        inheritedShare *= INHERITED_FORGETTING;
    }

    /** Computes the arcs, and starts a hold if the member has received load. */
    private void follow(Optional<View> inRing) {
        Ring next = inRing.map(view -> view.snapshot.ring()).orElse(null);
        if (next == ring) {
            return;
        }
        ring = next;
        List<Point> old = points;
        points = inRing.map(view -> ring.pointsOf(indexOf(view.self))).orElse(List.of());
        while (loads.size() < points.size()) {
            loads.add(new Average());
        }
        int oldPins = pins;
        pins = inRing.map(view -> view.self.pins().size()).orElse(0);
        boolean hasReceived = pins > oldPins;
        for (int number = 0; number < loads.size(); number++) {
            long before = number < old.size() ? old.get(number).arc() : 0;
            long after = number < points.size() ? points.get(number).arc() : 0;
            if (before != after) {
                loads.get(number).age = 0;
                other.age = 0;
            }
            if (after == 0) {
                loads.get(number).value = 0;
            }
            hasReceived |= Long.compareUnsigned(after, before) > 0;
        }
        if (hasReceived) {
            hold = holdRounds;
        }
        meter.setPoints(points);
    }

    private int indexOf(Member self) {
        return ring.indexOf(member -> member.id().equals(self.id()));
    }

    /** Gives up a set that the registries do not take. */
    private void compareListing(Member self) {
        isOff = self.rebalancingOff();
        unlisted = self.disabledPoints().equals(disabled) ? 0 : unlisted + 1;
        if (self.rebalancingOff() || unlisted >= MAX_UNLISTED) {
            disabled = "";
            move = "";
        }
    }

    /** Returns the inputs of a decision if this round counts for the streak. */
    private Optional<Decision> prepareDecision(View view, double load, double noise) {
        List<Member> members = view.snapshot.members();
        boolean isMoving =
                view.isTransferring || members.stream().anyMatch(m -> m.nextWeight().isPresent());
        boolean takesPart = ring != null && Report.of(view.self).isPresent();
        if (unlisted > 0 || view.self.rebalancingOff() || isMoving || !takesPart) {
            return Optional.empty();
        }
        double mean = Report.mean(members.stream().flatMap(m -> Report.of(m).stream()).toList());
        var decision = new Decision(load, view.self.weight(), mean, noise, recalled > 0);
        return isNear(load, view.self.load(), noise) ? Optional.of(decision) : Optional.empty();
    }

    private void decide(Decision decision, View view) {
        // The ring's own records of the members may have older reports.
        List<Member> peers = view.snapshot.members().stream().filter(Member::inRing).toList();
        int self = indexOf(view.self);
        var candidates = new ArrayList<Candidate>();
        for (int number = 1; number < points.size(); number++) {
            Point point = points.get(number);
            boolean isDisabled = PointSets.contains(disabled, number);
            double load = loads.get(number).value;
            if (isDisabled) {
                load = remembered.getOrDefault(number, decision.fairLoad() * inheritedShare);
            } else if (loads.get(number).age < SETTLED_AGE
                    || view.self.pins().stream().anyMatch(point::owns)) {
                continue;
            }
            Optional<Report> peer = Report.of(peers.get(point.next()));
            if (point.next() != self && peer.isPresent()) {
                boolean isInherited = !remembered.containsKey(number);
                candidates.add(
                        new Candidate(
                                number, isDisabled, load, point.next(), peer.get(), isInherited));
            }
        }
        if (!decision.recall(candidates).isEmpty()) {
            recalled = RECALLED;
        }
        for (int number : decision.choose(candidates, random.nextInt(points.size()))) {
            disabled = PointSets.toggle(disabled, number);
            remembered.put(number, loads.get(number).value);
        }
        candidates.removeIf(
                point -> point.isDisabled() == PointSets.contains(disabled, point.number()));
        if (!candidates.isEmpty()) {
            hold = holdRounds;
            streak = 0;
            waited = 0;
            move = describe(candidates, peers);
        }
    }

    private static String describe(List<Candidate> moved, List<Member> peers) {
        Candidate heaviest = Collections.max(moved, Comparator.comparingDouble(Candidate::load));
        long total = Math.round(moved.stream().mapToDouble(Candidate::load).sum());
        return total + " " + peers.get(heaviest.peer()).id();
    }
}
