// SPDX-License-Identifier: MIT
package regfast.bench;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.dynatrace.hash4j.hashing.Hasher64;
import com.dynatrace.hash4j.hashing.Hashing;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;
import org.openjdk.jmh.annotations.Benchmark;
import org.openjdk.jmh.annotations.BenchmarkMode;
import org.openjdk.jmh.annotations.Level;
import org.openjdk.jmh.annotations.Mode;
import org.openjdk.jmh.annotations.OutputTimeUnit;
import org.openjdk.jmh.annotations.Param;
import org.openjdk.jmh.annotations.Scope;
import org.openjdk.jmh.annotations.Setup;
import org.openjdk.jmh.annotations.State;
import org.openjdk.jmh.annotations.TearDown;
import regfast.Client;
import regfast.Member;
import regfast.Owner;
import regfast.Watch;

/** Compares a local match with the usual ring in a TreeMap, which has the same hash function. */
@State(Scope.Thread)
@BenchmarkMode(Mode.AverageTime)
@OutputTimeUnit(TimeUnit.NANOSECONDS)
public class MatchBenchmark {
    private static final Hasher64 XXH3 = Hashing.xxh3_64();
    private static final int KEYS = 1 << 16;
    private static final int POINTS = 160;

    /** The registries, which have the group {@code of-N} with N members. */
    @Param("localhost:9800")
    public String registries;

    @Param({"10", "100", "1000"})
    public int members;

    /** Each key is this text and a number. */
    @Param("user:")
    public String prefix;

    private final String[] keys = new String[KEYS];
    private final TreeMap<Long, Member> ring = new TreeMap<>();
    private Client client;
    private Watch watch;
    private int next;
    private boolean isOurTurn;

    @Setup
    public void setUp() {
        for (int i = 0; i < KEYS; i++) {
            keys[i] = prefix + (1_000_000 + i);
        }
        client = Client.builder(registries).build();
        watch = client.watch("of-" + members);
        for (Member member : watch.ready().join().members()) {
            for (int point = 0; point < POINTS; point++) {
                ring.put(hash(member.id() + "-" + point), member);
            }
        }
        if (ring.size() != members * POINTS) {
            throw new IllegalStateException(watch.group() + " needs " + members + " members");
        }
    }

    @Setup(Level.Iteration)
    public void takeTurns() {
        isOurTurn = !isOurTurn;
    }

    @TearDown
    public void tearDown() {
        client.close();
    }

    private static long hash(String text) {
        return XXH3.hashBytesToLong(text.getBytes(UTF_8));
    }

    /**
     * Starts with regfast, and changes sides in each iteration. A busy host then slows both alike.
     */
    @Benchmark
    public Object inTurns() {
        return isOurTurn ? regfast() : treeMap();
    }

    @Benchmark
    public Owner regfast() {
        return watch.match(keys[next++ & (KEYS - 1)]);
    }

    @Benchmark
    public List<Owner> threeOwners() {
        return watch.owners(keys[next++ & (KEYS - 1)], 3);
    }

    @Benchmark
    public Member treeMap() {
        Map.Entry<Long, Member> entry = ring.ceilingEntry(hash(keys[next++ & (KEYS - 1)]));
        return (entry != null ? entry : ring.firstEntry()).getValue();
    }
}
