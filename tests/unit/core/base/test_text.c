/* SPDX-License-Identifier: MIT */
#include "core/base/countof.h"
#include "core/base/text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static void texts_without_control_characters_are_clean(void **)
{
    assert_true(rf_text_is_clean(""));
    assert_true(rf_text_is_clean(" ~Zürich'\\"));
    assert_false(rf_text_is_clean("a\n"));
    assert_false(rf_text_is_clean("\x1f"));
    assert_false(rf_text_is_clean("\x7f"));
}

/* What a terminal obeys, and what makes a text look like another one. */
static void what_terminals_obey_is_escaped_or_replaced(void **)
{
    static const struct {
        const char *text;
        const char *escaped;
        const char *cleaned;
    } cases[] = {
        {"Z\u00fcrich \u20ac \U0001f600", "Z\u00fcrich \u20ac \U0001f600",
         "Z\u00fcrich \u20ac \U0001f600"},
        {"a\x1b[2J\x7f", "a\\x1b[2J\\x7f", "a?[2J?"},
        {"\xc2\x9b"
         "31m",
         "\\xc2\\x9b31m", "??31m"},           /* U+009B begins an escape sequence */
        {"\xc2\xa0", "\xc2\xa0", "\xc2\xa0"}, /* the first that is no control character */
        {"\u202egnp.exe", "\\xe2\\x80\\xaegnp.exe", "???gnp.exe"},
        {"\u2066x\u061c", "\\xe2\\x81\\xa6x\\xd8\\x9c", "???x??"},
        {"\xfcx\x9b\xc2", "\\xfcx\\x9b\\xc2", "?x??"},                  /* no UTF-8 */
        {"\xc0\x9b\xed\xa0\x80", "\\xc0\\x9b\\xed\\xa0\\x80", "?????"}, /* too long, a surrogate */
    };
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        char text[64];
        char *escaped = rf_text_escape(cases[i].text, "");
        assert_non_null(escaped);
        assert_string_equal(escaped, cases[i].escaped);
        free(escaped);
        strcpy(text, cases[i].text);
        rf_text_clean(text);
        assert_string_equal(text, cases[i].cleaned);
    }
    char *kept = rf_text_escape("a\tb\n\r", "\t\n");
    assert_string_equal(kept, "a\tb\n\\x0d");
    free(kept);
}

static void quotes_cannot_be_broken_out_of(void **)
{
    char quoted[RF_QUOTE_SIZE];
    assert_string_equal(rf_text_quote(nullptr, quoted), "(none)");
    assert_string_equal(rf_text_quote("", quoted), "''");
    assert_string_equal(rf_text_quote("web", quoted), "'web'");
    assert_string_equal(rf_text_quote("a'b\\c\n\"", quoted), "'a\\x27b\\x5cc\\x0a\\x22'");
    assert_string_equal(rf_text_quote("\u202e\u00fc\xc2\x85", quoted),
                        "'\\xe2\\x80\\xae\u00fc\\xc2\\x85'");
}

static void quotes_of_any_length_fit_and_end_in_dots_if_cut(void **)
{
    char text[3 * RF_QUOTE_SIZE];
    char quoted[RF_QUOTE_SIZE];
    for (size_t size = 0; size < sizeof(text); size++) {
        for (int kind = 0; kind < 2; kind++) {
            memset(text, kind == 0 ? 'x' : '\n', size);
            text[size] = '\0';
            const size_t used = strlen(rf_text_quote(text, quoted));
            const size_t shown = kind == 0 ? size : 4 * size;
            assert_true(used < RF_QUOTE_SIZE);
            assert_true(used == shown + 2 || strcmp(quoted + used - 4, "...'") == 0);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(texts_without_control_characters_are_clean),
        cmocka_unit_test(what_terminals_obey_is_escaped_or_replaced),
        cmocka_unit_test(quotes_cannot_be_broken_out_of),
        cmocka_unit_test(quotes_of_any_length_fit_and_end_in_dots_if_cut),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
