// SPDX-License-Identifier: MIT
package regfast.internal.ring;

/** Reads and changes {@code disabled_points}, a bitmap in hexadecimal digits. */
public final class PointSets {
    /** The number of a member's points that a set can describe. */
    public static final int CAPACITY = 4096;

    private static final String DIGITS = "0123456789abcdef";

    private PointSets() {}

    /** Returns whether the digits are a set in its only valid form. The empty string is one. */
    public static boolean isValid(String set) {
        return set.length() <= CAPACITY / 4
                && set.chars().allMatch(digit -> DIGITS.indexOf(digit) >= 0)
                && !set.endsWith("0")
                && !contains(set, 0);
    }

    /** Returns whether a valid set has the point with a number. */
    public static boolean contains(String set, int number) {
        return number / 4 < set.length()
                && (Character.digit(set.charAt(number / 4), 16) & (1 << (number % 4))) != 0;
    }

    /** Returns the set with a point added or removed. */
    public static String toggle(String set, int number) {
        int index = number / 4;
        var digits = new StringBuilder(set);
        digits.append("0".repeat(Math.max(index + 1 - set.length(), 0)));
        int digit = Character.digit(digits.charAt(index), 16);
        digits.setCharAt(index, DIGITS.charAt(digit ^ (1 << (number % 4))));
        int length = digits.length();
        while (length > 0 && digits.charAt(length - 1) == '0') {
            length--;
        }
        return digits.substring(0, length);
    }
}
