// SPDX-License-Identifier: MIT
package regfast.internal.exclusive.rules;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;

/**
 * Replays a recording of Go's simulator from the standard input, and fails at the first decision
 * that differs. docs/internals/handover.md defines the format.
 */
public final class Replay {
    private Replay() {}

    public static void main(String[] arguments) throws IOException {
        long callCount = replay(new BufferedReader(new InputStreamReader(System.in, UTF_8)));
        System.out.println(callCount + " calls agree");
    }

    /** Returns the number of calls, or throws an AssertionError that shows the difference. */
    static long replay(BufferedReader recording) throws IOException {
        String history = "";
        ReplayedMember member = new ReplayedMember();
        long callCount = 0;
        String line = readLine(recording);
        while (!line.startsWith("total ")) {
            if (line.startsWith("#")) {
                history = line;
                member = new ReplayedMember();
            } else {
                checkCall(member, history, line, readLine(recording));
                callCount++;
            }
            line = readLine(recording);
        }
        if (!line.equals("total " + callCount)) {
            throw new AssertionError(
                    "the recording is incomplete: '" + line + "' follows " + callCount + " calls");
        }
        return callCount;
    }

    private static String readLine(BufferedReader recording) throws IOException {
        String line = recording.readLine();
        if (line == null) {
            throw new AssertionError("the recording is incomplete: it ends without its total");
        }
        return line;
    }

    private static void checkCall(
            ReplayedMember member, String history, String call, String expected) {
        String actual;
        try {
            actual = member.replay(new CallLine(call));
        } catch (IOException | RuntimeException | AssertionError e) {
            throw new AssertionError(describe(history, call, expected, e.toString()), e);
        }
        if (!actual.equals(expected)) {
            throw new AssertionError(describe(history, call, expected, actual));
        }
    }

    private static String describe(String history, String call, String expected, String actual) {
        return String.join(
                "\n",
                "Java decides differently than Go",
                "history: " + history,
                "call:    " + call,
                "Go:      " + expected,
                "Java:    " + actual);
    }
}
