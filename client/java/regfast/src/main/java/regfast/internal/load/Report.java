// SPDX-License-Identifier: MIT
package regfast.internal.load;

import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import regfast.Member;

/** The cost per minute that a member serves, and its weight. */
record Report(double load, double weight) {
    /** Returns the report of a member, if it takes part in rebalancing. */
    static Optional<Report> of(Member member) {
        boolean isDedicated = member.weight() == 1 && !member.pins().isEmpty();
        boolean takesPart =
                member.load() != 0
                        && member.state() == Member.State.ALIVE
                        && member.healthy()
                        && !isDedicated
                        && !member.metadata().containsKey("slow-start-percent");
        return takesPart
                ? Optional.of(new Report(member.load(), member.weight()))
                : Optional.empty();
    }

    /** Returns the trimmed mean of the load for each unit of weight, or 0 without reports. */
    static double mean(List<Report> reports) {
        int count = reports.size();
        int trimmed = count < 3 ? 0 : (count + 9) / 10;
        Comparator<Report> order =
                Comparator.comparingDouble(Report::perWeight).thenComparingDouble(Report::weight);
        double load = 0;
        double weight = 0;
        for (Report report :
                reports.stream().sorted(order).toList().subList(trimmed, count - trimmed)) {
            load += report.load;
            weight += report.weight;
        }
        return load / Math.max(weight, 1);
    }

    double perWeight() {
        return load / weight;
    }
}
