/* SPDX-License-Identifier: MIT
 *
 * test_text_file.c - both readers treat a file as users save it alike.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "core/base/countof.h"
#include "core/os/text_file.h"

#define BOM "\357\273\277"

constexpr int SIZE_MAX_LINE = 8;
constexpr int SIZE_MAX_FILE = 32;
constexpr int RESULT_SIZE = 2 * RF_ERROR_TEXT_SIZE;

/* Returns the contents or the message. */
static const char *read_whole(struct rf_slice bytes)
{
    static char result[RESULT_SIZE];
    const int fd = memfd_create("text", MFD_CLOEXEC);
    assert_int_equal(write(fd, bytes.data, bytes.size), bytes.size);
    char path[32];
    snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    struct rf_slice contents = {};
    struct rf_error err;
    if (rf_text_file_read(path, SIZE_MAX_FILE, &contents, &err) == 0) {
        assert_int_equal(strlen((const char *)contents.data), contents.size);
        strcpy(result, (const char *)contents.data);
    } else {
        strcpy(result, err.text);
    }
    rf_text_file_free(contents);
    (void)close(fd);
    return result;
}

/* Returns each line in brackets, and then the number and the message of a refused one. */
static const char *read_lines(struct rf_slice bytes)
{
    static char result[RESULT_SIZE];
    char text[SIZE_MAX_LINE + RF_LINE_EXTRA_SIZE];
    struct rf_lines lines = {.file = fmemopen((void *)bytes.data, bytes.size, "r"),
                             .text = text,
                             .size_max = SIZE_MAX_LINE};
    FILE *output = fmemopen(result, sizeof(result), "w");
    result[0] = '\0';
    struct rf_error err;
    int code;
    while ((code = rf_lines_next(&lines, &err)) == 1) {
        assert_int_equal(strlen(text), lines.size);
        fprintf(output, "[%s]", text);
    }
    if (code < 0) {
        fprintf(output, "%zu: %s", lines.number, err.text);
    }
    (void)fclose(output);
    (void)fclose(lines.file);
    return result;
}

static void line_ends_and_byte_order_marks_are_no_part_of_a_line(void **)
{
    const char *const forms[] = {"a\n\n b \n",          "a\n\n b ",           "a\r\n\r\n b \r\n",
                                 "a\r\n\r\n b \r",      "a\r\r\n\n b \r\r\n", (BOM "a\n\n b \n"),
                                 ("a\n\n" BOM " b \n"), ("a\n\n b \n" BOM)};
    for (size_t i = 0; i < RF_COUNTOF(forms); i++) {
        assert_string_equal(read_lines(rf_slice_text(forms[i])), "[a][][ b ]");
    }
    assert_string_equal(read_lines(rf_slice_text(BOM)), "");
    assert_string_equal(read_whole(rf_slice_text(BOM "a\r\n" BOM "b")), "a\r\nb");
    assert_string_equal(read_whole(rf_slice_text(BOM "\r\n")), "the file is empty");
}

static void other_bytes_stay(void **)
{
    assert_string_equal(read_lines(rf_slice_text("\351" BOM "\t\n")), "[\351" BOM "\t]");
    assert_string_equal(read_whole(rf_slice_text("\351" BOM "\t\n")), "\351" BOM "\t\n");
    assert_string_equal(read_whole(rf_slice_text("a\r b\n")), "a\r b\n");
}

#define NOT_UTF8 "not UTF-8 text: it contains a NUL byte, as UTF-16 does. Save it as UTF-8"
#define BARE_CR \
    "a line ends with a carriage return (CR) alone. Save the file with LF or CRLF line ends"

static void utf16_and_bare_carriage_returns_are_refused_by_name(void **)
{
    const struct rf_slice utf16 = rf_slice("\377\376a\0\r\0\n\0", 8);
    assert_string_equal(read_whole(utf16), NOT_UTF8);
    assert_string_equal(read_lines(utf16), "1: " NOT_UTF8);
    assert_string_equal(read_lines(rf_slice("a\nb\0\n", 5)), "[a]2: " NOT_UTF8);
    const struct rf_slice longer_than_a_line = rf_slice_text("a\rb\rc\rd\re\rf\rg\rh\r");
    assert_string_equal(read_whole(longer_than_a_line), BARE_CR);
    assert_string_equal(read_lines(longer_than_a_line), "1: " BARE_CR);
}

static void the_limit_of_a_line_counts_only_its_text(void **)
{
    assert_string_equal(read_lines(rf_slice_text(BOM "12345678\r\nb\n")), "[12345678][b]");
    assert_string_equal(read_lines(rf_slice_text("123456789\n")), "1: line of more than 8 bytes");
    assert_string_equal(read_lines(rf_slice_text("a\n" BOM "12345678\r\rb\n")),
                        "[a]2: line of more than 8 bytes");
    assert_string_equal(read_whole(rf_slice_text("123456789012345678901234567890123")),
                        "33 bytes, allowed 32");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(line_ends_and_byte_order_marks_are_no_part_of_a_line),
        cmocka_unit_test(other_bytes_stay),
        cmocka_unit_test(utf16_and_bare_carriage_returns_are_refused_by_name),
        cmocka_unit_test(the_limit_of_a_line_counts_only_its_text),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
