// SPDX-License-Identifier: MIT
package regfast.internal.exclusive;

import java.util.List;
import java.util.function.Consumer;

/** Says what happens in a simulation, and which oracles apply. */
final class Scenario {
    private final String name;
    int founders = 4;
    List<String> events = List.of();
    int count;
    String middle; // an event after half of the others, or null
    long gap; // the longest time between two events; by default they overlap
    Consumer<World> prepare = world -> {}; // precedes the events
    long lasts; // from the last event until all faults are repaired

    int trouble; // the percentage of late, repeated or broken messages, and of lost replies
    int installErrors; // a percentage
    boolean hasCopies;
    boolean hasOldMembers;

    boolean mayFailRequests;
    boolean mayConflict; // a transfer may end without an outcome
    boolean hasFaults; // members may die, or be listed as failed
    boolean losesNothing; // despite those faults
    long downtime; // for which a key may be unavailable; 0 is unlimited

    Scenario(String name) {
        this.name = name;
    }

    /** Draws so many events from lists of words. */
    Scenario events(int count, String... lists) {
        this.count = count;
        events = List.of(String.join(" ", lists).split(" ", -1));
        return this;
    }

    Scenario founders(int founders) {
        this.founders = founders;
        return this;
    }

    Scenario middle(String middle) {
        this.middle = middle;
        return this;
    }

    Scenario gap(long gap) {
        this.gap = gap;
        return this;
    }

    Scenario prepare(Consumer<World> prepare) {
        this.prepare = prepare;
        return this;
    }

    Scenario lasts(long lasts) {
        this.lasts = lasts;
        return this;
    }

    Scenario trouble(int trouble) {
        this.trouble = trouble;
        return this;
    }

    Scenario installErrors(int installErrors) {
        this.installErrors = installErrors;
        return this;
    }

    Scenario downtime(long downtime) {
        this.downtime = downtime;
        return this;
    }

    Scenario hasCopies() {
        hasCopies = true;
        return this;
    }

    Scenario hasOldMembers() {
        hasOldMembers = true;
        return this;
    }

    Scenario mayFailRequests() {
        mayFailRequests = true;
        return this;
    }

    Scenario mayConflict() {
        mayConflict = true;
        return this;
    }

    Scenario hasFaults() {
        hasFaults = true;
        return this;
    }

    Scenario losesNothing() {
        losesNothing = true;
        return this;
    }

    @Override
    public String toString() {
        return name;
    }
}
