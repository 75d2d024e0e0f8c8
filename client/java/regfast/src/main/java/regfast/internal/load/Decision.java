// SPDX-License-Identifier: MIT
package regfast.internal.load;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * Chooses the points that a member disables or enables, by "The decision" in
 * docs/reference/rebalancing.md.
 *
 * @param mean the group's load for each unit of weight
 * @param hasRecalled whether the member has recently recalled points
 */
record Decision(double load, double weight, double mean, double noise, boolean hasRecalled) {
    // Factors of the fair load.
    private static final double BAND_TOP = 1.10;
    private static final double GOAL = 1.05;
    private static final double BAND_BOTTOM = 0.95;

    /** The fraction of the mean by which a peer must stay below this member. */
    private static final double MARGIN = 0.05;

    /** Limits one decision, because remembered loads may be outdated. */
    private static final int MAX_ENABLED = 64;

    /**
     * A point that a decision may change.
     *
     * @param load as remembered, if the point is disabled
     * @param peer identifies the member that would get its keys, or has them
     * @param isInherited whether its load is a guess
     */
    record Candidate(
            int number,
            boolean isDisabled,
            double load,
            int peer,
            Report peerReport,
            boolean isInherited) {}

    double fairLoad() {
        return mean * weight;
    }

    boolean isAbove() {
        return load > fairLoad() * BAND_TOP + noise;
    }

    boolean isBelow() {
        return load < fairLoad() * BAND_BOTTOM - noise;
    }

    private static Map<Integer, Double> receivedByPeer(List<Candidate> candidates) {
        var received = new HashMap<Integer, Double>();
        for (Candidate point : candidates) {
            boolean counts = point.isDisabled && !point.isInherited;
            received.merge(point.peer, counts ? point.load : 0, Double::sum);
        }
        return received;
    }

    private boolean isLow(Report peer) {
        return peer.load() < mean * peer.weight() / 2;
    }

    /** A peer with a low report gets load once, and more only if its report then rises. */
    private boolean isSuspect(Report peer, double received) {
        return isLow(peer) && (hasRecalled || peer.load() < 4 * received);
    }

    /** Returns the points at failing peers, which report less than they have received. */
    List<Integer> recall(List<Candidate> candidates) {
        Map<Integer, Double> received = receivedByPeer(candidates);
        return candidates.stream()
                .filter(point -> point.isDisabled && isLow(point.peerReport))
                .filter(point -> point.peerReport.load() < 0.75 * received.get(point.peer))
                .map(Candidate::number)
                .toList();
    }

    /** Returns the numbers of the points to disable, or else of those to enable. */
    List<Integer> choose(List<Candidate> candidates, int start) {
        List<Integer> recalled = recall(candidates);
        if (!recalled.isEmpty()) {
            return recalled;
        }
        if (isAbove()) {
            Map<Integer, Double> received = receivedByPeer(candidates);
            return shed(
                    candidates.stream()
                            .filter(point -> !point.isDisabled && point.load > 0)
                            .filter(point -> !isSuspect(point.peerReport, received.get(point.peer)))
                            .sorted(
                                    Comparator.comparingDouble(Candidate::load)
                                            .reversed()
                                            .thenComparingInt(Candidate::number))
                            .toList());
        }
        if (isBelow()) {
            return reclaim(
                    candidates.stream()
                            .filter(Candidate::isDisabled)
                            .sorted(
                                    Comparator.comparingLong(
                                            point -> Integer.toUnsignedLong(point.number - start)))
                            .toList());
        }
        return List.of();
    }

    private List<Integer> shed(List<Candidate> points) {
        var numbers = new ArrayList<Integer>();
        var givenTo = new HashMap<Integer, Double>();
        double own = load;
        for (Candidate point : points) {
            if (own <= fairLoad() * GOAL) {
                break;
            }
            Report peer = point.peerReport;
            double given = givenTo.getOrDefault(point.peer, 0.0);
            double after = (peer.load() + given + point.load) / peer.weight();
            boolean helps = after <= (own - noise) / weight - MARGIN * mean;
            boolean leavesRoom = given == 0 || after <= (peer.perWeight() + mean * BAND_TOP) / 2;
            if (helps && leavesRoom && own - point.load >= fairLoad() * BAND_BOTTOM) {
                givenTo.put(point.peer, given + point.load);
                own -= point.load;
                numbers.add(point.number);
            }
        }
        return numbers;
    }

    private List<Integer> reclaim(List<Candidate> points) {
        var numbers = new ArrayList<Integer>();
        double own = load;
        for (Candidate point : points) {
            if (own >= (load + fairLoad()) / 2 || numbers.size() == MAX_ENABLED) {
                break;
            }
            double after = own + Math.max(point.load, mean);
            if (after <= fairLoad() && after / weight <= point.peerReport.perWeight()) {
                own = after;
                numbers.add(point.number);
            }
        }
        return numbers;
    }
}
