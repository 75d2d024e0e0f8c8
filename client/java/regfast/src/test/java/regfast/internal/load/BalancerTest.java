// SPDX-License-Identifier: MIT
package regfast.internal.load;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.gson.Gson;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Random;
import org.junit.jupiter.api.Test;
import regfast.Member;
import regfast.internal.load.Decision.Candidate;
import regfast.internal.ring.GroupSnapshot;
import regfast.internal.ring.Placement;
import regfast.internal.ring.TestMember;

class BalancerTest {
    record Vectors(List<Mean> means, List<Case> decisions) {}

    record Mean(List<double[]> reports, double mean) {}

    record Case(
            String name,
            double mean,
            double load,
            double noise,
            double weight,
            int start,
            boolean recalled,
            List<double[]> peers,
            List<double[]> points,
            List<Integer> numbers) {}

    private final TestMember[] members = TestMember.many(4, 1000);
    private final List<Meter> meters = new ArrayList<>();
    private final List<Balancer> balancers = new ArrayList<>();
    private final Random random = new Random(1);
    private final GroupSnapshot plain = TestMember.snapshot("v2", null, members);
    private GroupSnapshot snapshot = plain;
    private int hotCost = 2;
    private boolean storesPoints = true;

    BalancerTest() {
        for (int i = 0; i < members.length; i++) {
            meters.add(new Meter());
            balancers.add(new Balancer(meters.get(i), "", 3, random));
        }
    }

    private static Report report(double[] pair) {
        return new Report(pair[0], pair[1]);
    }

    @Test
    void theVectors() throws IOException {
        Path path =
                Path.of(
                        System.getProperty("regfast.root"),
                        "tests/vectors/rebalancing/decisions.json");
        Vectors vectors = new Gson().fromJson(Files.readString(path), Vectors.class);
        assertTrue(vectors.means.size() > 1 && vectors.decisions.size() > 1);
        for (Mean mean : vectors.means) {
            assertEquals(
                    mean.mean,
                    Report.mean(mean.reports.stream().map(BalancerTest::report).toList()));
        }
        for (Case c : vectors.decisions) {
            var candidates = new ArrayList<Candidate>();
            for (double[] point : c.points) {
                int peer = (int) point[3];
                candidates.add(
                        new Candidate(
                                (int) point[0],
                                point[1] > 0,
                                point[2],
                                peer,
                                report(c.peers.get(peer)),
                                point[1] == 2));
            }
            var decision = new Decision(c.load, c.weight, c.mean, c.noise, c.recalled);
            assertEquals(c.numbers, decision.choose(candidates, c.start), c.name);
        }
    }

    /** Runs rounds in which the keys that m0 has in the plain ring cost more than the others. */
    private void run(int rounds) {
        for (int round = 0; round < rounds; round++) {
            for (long key = 0; key < 20_000; key++) {
                long position = Placement.V2.position(Long.toString(key));
                int cost = plain.ring().owner(position) == 0 ? hotCost : 1;
                meters.get(snapshot.ring().owner(position)).add(position, cost);
            }
            for (int i = 0; i < members.length; i++) {
                Member self = snapshot.members().get(i);
                Balancer balancer = balancers.get(i);
                balancer.round(1, Optional.of(new Balancer.View(snapshot, self, true, false)));
                members[i].load = balancer.report();
                members[i].disabledPoints = storesPoints ? balancer.disabledPoints() : "";
            }
            snapshot = TestMember.snapshot("v2", snapshot, members);
        }
    }

    private double imbalance() {
        var loads = Arrays.stream(members).mapToLong(member -> member.load).summaryStatistics();
        return (double) loads.getMax() / loads.getAverage();
    }

    @Test
    void aGroupEvensOutItsLoadRestsAndRecovers() {
        run(3);
        assertEquals(1.6, imbalance(), 0.1);
        run(150);
        assertTrue(imbalance() < 1.15, "imbalance " + imbalance());
        GroupSnapshot balanced = snapshot;
        run(35);
        assertEquals(balanced.ring(), snapshot.ring());
        hotCost = 1;
        run(250);
        assertNotEquals(balanced.members().get(0).disabledPoints(), members[0].disabledPoints);
        assertTrue(members[0].load > 4500, "load " + members[0].load);
    }

    @Test
    void nothingMovesDuringAHandoverAndAnOperatorCanUndoAll() {
        members[3].nextWeight = OptionalInt.of(0);
        run(35);
        assertEquals("", members[0].disabledPoints);
        members[3].nextWeight = OptionalInt.empty();
        run(35);
        assertNotEquals("", members[0].disabledPoints);
        members[0].rebalancingOff = true;
        run(2);
        assertEquals("", members[0].disabledPoints);
    }

    @Test
    void aSetThatIsNotListedIsGivenUp() {
        storesPoints = false;
        balancers.set(0, new Balancer(meters.get(0), "0c1", 3, random));
        run(5);
        assertEquals("0c1", balancers.get(0).disabledPoints());
        run(1);
        assertEquals("", balancers.get(0).disabledPoints());
    }

    @Test
    void aMemberWithoutAViewReportsItsCostPerMinute() {
        Balancer balancer = balancers.get(0);
        balancer.round(0.5, Optional.empty());
        assertEquals(1, balancer.report());
        for (int i = 0; i < 1000; i++) {
            meters.get(0).add(i, 3);
        }
        balancer.round(0.5, Optional.empty());
        assertEquals(3000, balancer.report());
    }
}
