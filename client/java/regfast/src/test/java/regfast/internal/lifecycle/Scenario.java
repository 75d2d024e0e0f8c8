// SPDX-License-Identifier: MIT
package regfast.internal.lifecycle;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.concurrent.TimeUnit;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.internal.lifecycle.Fields.Health;
import regfast.internal.lifecycle.Fields.Weights;
import regfast.internal.lifecycle.Lifecycle.Phase;

/** Applies the commands of one scenario to a lifecycle. */
final class Scenario {
    private static final List<String> FAILURES = List.of("error", "timeout", "never-passed");

    private final Lifecycle life;
    private List<String> state = describe(new Lifecycle(options(List.of())));
    private Group group = Group.UNREAD;
    private Transfers transfers = new Transfers(false, false, false, false, false, "empty", "");
    private long now;
    private long wake;

    Scenario(List<String> words) {
        life = new Lifecycle(options(words));
    }

    /** Returns the error of a command, and all that it has changed. */
    List<String> run(String command, List<String> words) {
        List<String> changes = new ArrayList<>();
        if (command.equals("wait")) {
            waitUntil(now + time(words.get(0)));
        } else {
            try {
                apply(command, words);
            } catch (RegfastException e) {
                changes.add("error=" + name(e.code() == Code.DELETED ? Code.CLOSED : e.code()));
            }
            life.observe(group, transfers);
            wake = life.step(now);
        }
        List<String> before = state;
        state = describe(life);
        state.stream().filter(word -> !before.contains(word)).forEach(changes::add);
        return changes;
    }

    /** Takes only the steps that the lifecycle has asked for. */
    private void waitUntil(long end) {
        while (wake <= end) {
            wake = life.step(wake);
        }
        now = end;
    }

    private void apply(String command, List<String> words) {
        String first = words.isEmpty() ? "" : words.get(0);
        switch (command) {
            case "register" -> {}
            case "set-weight" -> life.setWeight(number(first), false);
            case "hand-over" -> life.setWeight(number(first), true);
            case "set-next" -> life.setNextWeight(number(first));
            case "healthy" -> life.setHealth(Health.PASSING);
            case "unhealthy" -> life.setHealth(new Health(false, FAILURES.indexOf(first), ""));
            case "load" -> life.setLoad(new Fields.Load(number(first), ""));
            case "leave" ->
                    life.leave(
                            time(value(words, "drain", "2000")),
                            time(value(words, "timeout", "3000")));
            case "close" -> life.close();
            case "stored" -> life.stored(answered(words), false);
            case "standby" -> life.stored(answered(words), true);
            case "refused" -> life.refused(answered(words));
            case "lost" -> life.lost();
            case "deleted" -> life.deleted();
            case "group" -> group = group(words);
            case "transfers" -> transfers = transfers(words);
            case "read" -> life.setRead(read(words));
            case "pause" -> now += time(first);
            default -> throw new IllegalArgumentException("unknown command " + command);
        }
    }

    private static Options options(List<String> words) {
        return new Options(
                number(value(words, "weight", "default")),
                words.contains("exclusive"),
                words.contains("handover"),
                time("10000"),
                time(value(words, "slow-start", "0")),
                words.contains("unhealthy"));
    }

    private Weights answered(List<String> words) {
        Weights published = life.fields().weights();
        int weight = number(value(words, "weight", String.valueOf(published.weight())));
        return new Weights(weight, published.next(), published.slowStartPercent());
    }

    private static Group group(List<String> words) {
        if (words.contains("unknown")) {
            return new Group(Group.Copy.NONE, true, null);
        }
        if (words.contains("unusable")) {
            return new Group(Group.Copy.NONE, false, "unusable");
        }
        Group.Entry self = Group.Entry.UNLISTED;
        List<Group.Entry> others = new ArrayList<>();
        for (String word : words) {
            List<String> member = List.of(word.split(",", -1));
            if (member.get(0).equals("self")) {
                self = entry(member);
            } else if (!member.get(0).equals("same-id") && !member.get(0).contains("=")) {
                others.add(entry(member));
            }
        }
        int registry = number(value(words, "registry", "1"));
        int weight = number(value(words, "default", "1000"));
        return new Group(new Group.Copy(registry, weight, self, others), false, null);
    }

    private static Group.Entry entry(List<String> words) {
        return new Group.Entry(
                !words.contains("unhealthy"),
                words.contains("ring"),
                words.contains("drained"),
                number(value(words, "next", "none")));
    }

    private Transfers transfers(List<String> words) {
        return new Transfers(
                words.contains("copies"),
                words.contains("founded"),
                words.contains("trial"),
                words.contains("keys"),
                words.contains("trying"),
                value(words, "status", transfers.status()),
                value(words, "problem", ""));
    }

    private static Read read(List<String> words) {
        var result = Read.Result.valueOf(words.get(0).toUpperCase(Locale.ROOT).replace('-', '_'));
        return new Read(
                result,
                words.contains("drained"),
                words.contains("kept"),
                words.contains("large") ? 1000 : 0,
                number(value(words, "default", "0")));
    }

    private static List<String> describe(Lifecycle life) {
        Fields fields = life.fields();
        Weights weights = fields.weights();
        Health health = fields.health();
        return List.of(
                name(life.phase()),
                "weight=" + (weights.weight() == Fields.DEFAULT ? "default" : weights.weight()),
                "next=" + (weights.next() == Fields.NONE ? "none" : weights.next()),
                "percent=" + weights.slowStartPercent(),
                "status=" + (fields.status().isEmpty() ? "none" : fields.status()),
                "problem=" + (fields.problem().isEmpty() ? "none" : fields.problem()),
                "health=" + (health.isHealthy() ? "passing" : FAILURES.get(health.failure())),
                "load=" + fields.load().perMinute(),
                "refused=" + life.isRefused(),
                "reads=" + life.needsReads(),
                "incomplete=" + life.incomplete(),
                "outcome=" + (life.phase() == Phase.LEFT ? name(life.outcome()) : "none"));
    }

    /** Returns what follows "name=" in a word. */
    private static String value(List<String> words, String name, String otherwise) {
        return words.stream()
                .filter(word -> word.startsWith(name + "="))
                .map(word -> word.substring(name.length() + 1))
                .findFirst()
                .orElse(otherwise);
    }

    private static int number(String text) {
        return switch (text) {
            case "default" -> Fields.DEFAULT;
            case "none" -> Fields.NONE;
            default -> Integer.parseInt(text);
        };
    }

    private static long time(String milliseconds) {
        return TimeUnit.MILLISECONDS.toNanos(number(milliseconds));
    }

    private static String name(Enum<?> value) {
        return value.name().toLowerCase(Locale.ROOT);
    }
}
