// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import static regfast.internal.exclusive.rules.Ranges.isBelow;

import java.util.ArrayList;
import java.util.List;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;

/** Ascending spans that do not overlap. It never changes. */
record Labels(List<Span> spans) {
    static final Labels NONE = new Labels(List.of());

    /** A range with one label. */
    record Span(long first, long last, Label label) {}

    interface Visitor {
        void visit(long first, long last, Label own, Label other);
    }

    static Labels of(Ranges keys, Label label) {
        List<Span> spans = new ArrayList<>(keys.size());
        for (int i = 0; i < keys.size(); i++) {
            spans.add(new Span(keys.first(i), keys.last(i), label));
        }
        return new Labels(spans);
    }

    Ranges keys() {
        return where(label -> true);
    }

    Ranges where(Predicate<Label> matches) {
        Ranges.Builder keys = new Ranges.Builder();
        for (Span span : spans) {
            if (matches.test(span.label)) {
                keys.add(span.first, span.last);
            }
        }
        return keys.build();
    }

    Labels map(UnaryOperator<Label> change) {
        return new Labels(
                spans.stream()
                        .map(span -> new Span(span.first, span.last, change.apply(span.label)))
                        .toList());
    }

    /** Visits the ranges that both have, in ascending order. */
    void eachOverlap(Labels other, Visitor visitor) {
        int i = 0;
        int j = 0;
        while (i < spans.size() && j < other.spans.size()) {
            Span a = spans.get(i);
            Span b = other.spans.get(j);
            long first = isBelow(a.first, b.first) ? b.first : a.first;
            long last = isBelow(a.last, b.last) ? a.last : b.last;
            if (!isBelow(last, first)) {
                visitor.visit(first, last, a.label, b.label);
            }
            if (last == a.last) {
                i++;
            } else {
                j++;
            }
        }
    }

    Labels within(Ranges keys) {
        List<Span> result = new ArrayList<>();
        eachOverlap(
                of(keys, null),
                (first, last, own, other) -> result.add(new Span(first, last, own)));
        return new Labels(result);
    }

    Labels without(Ranges keys) {
        return within(Ranges.ALL.minus(keys));
    }

    /** Adds other labels, which replace those of the same keys. */
    Labels with(Labels other) {
        List<Span> sorted = new ArrayList<>(without(other.keys()).spans);
        sorted.addAll(other.spans);
        // The list has two sorted runs, which the sort merges in linear time.
        sorted.sort((a, b) -> Long.compareUnsigned(a.first, b.first));
        List<Span> result = new ArrayList<>(sorted.size());
        for (Span span : sorted) {
            Span previous = result.isEmpty() ? null : result.getLast();
            boolean isAdjacent = previous != null && previous.last + 1 == span.first;
            if (isAdjacent && previous.label.equals(span.label)) {
                result.set(result.size() - 1, new Span(previous.first, span.last, span.label));
            } else {
                result.add(span);
            }
        }
        return new Labels(result);
    }
}
