/* SPDX-License-Identifier: MIT */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "core/base/countof.h"
#include "core/security/secret_file.h"
#include "core/security/tokens.h"

/* SHA-256 of "abc": FIPS 180-4, the first example. */
#define ABC "sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
#define OTHER "sha256:0000000000000000000000000000000000000000000000000000000000000000"
#define SECRET "rft_0123456789012345678901234567890123456789012"

static struct rf_tokens *parse(const char *text)
{
    struct rf_tokens *tokens;
    assert_int_equal(rf_tokens_parse(rf_slice_text(text), &tokens, nullptr), 0);
    return tokens;
}

static const struct rf_token *find(const struct rf_tokens *tokens, const char *text)
{
    uint8_t hash[RF_TOKEN_HASH_SIZE];
    struct rf_token_hasher *hasher = rf_token_hasher_new();
    assert_true(rf_token_hash(hasher, rf_slice_text("an earlier token"), hash));
    assert_true(rf_token_hash(hasher, rf_slice_text(text), hash));
    rf_token_hasher_free(hasher);
    return rf_tokens_find(tokens, hash);
}

static void a_hash_does_not_depend_on_the_tokens_before_it(void **)
{
    static const char *const texts[] = {"abc", "abc", "abd", "ab", "abd", "abc", "abcd", "abcd"};
    struct rf_token_hasher *reused = rf_token_hasher_new();
    for (size_t i = 0; i < RF_COUNTOF(texts); i++) {
        uint8_t hashes[2][RF_TOKEN_HASH_SIZE];
        struct rf_token_hasher *fresh = rf_token_hasher_new();
        assert_true(rf_token_hash(fresh, rf_slice_text(texts[i]), hashes[0]));
        assert_true(rf_token_hash(reused, rf_slice_text(texts[i]), hashes[1]));
        assert_memory_equal(hashes[0], hashes[1], RF_TOKEN_HASH_SIZE);
        rf_token_hasher_free(fresh);
    }
    rf_token_hasher_free(reused);
}

static bool allows(const struct rf_token *token, enum rf_grant grant, const char *group)
{
    return rf_patterns_match(token->patterns[grant], rf_slice_text(group));
}

static void a_line_has_its_grants_and_no_others(void **)
{
    struct rf_tokens *tokens =
        parse("# comment\r\n\r\n  shop\t" ABC " read:web register:shop-* "
              "operate:a points=7 # monitor\r\nall " OTHER " read:* monitor");
    const struct rf_token *shop = find(tokens, "abc");
    assert_ptr_equal(shop, rf_tokens_named(tokens, "shop"));
    assert_null(find(tokens, "abd"));
    assert_true(allows(shop, RF_GRANT_READ, "web") &&
                allows(shop, RF_GRANT_READ, "registry-group"));
    assert_true(allows(shop, RF_GRANT_REGISTER, "shop-") && allows(shop, RF_GRANT_OPERATE, "a"));
    const char *const others[] = {"", "we", "web2", "Web", "shop", "shop*", "*", "ab"};
    for (size_t i = 0; i < RF_COUNTOF(others); i++) {
        for (int grant = 0; grant < RF_GRANTS_COUNT; grant++) {
            assert_false(allows(shop, grant, others[i]));
        }
    }
    assert_false(allows(shop, RF_GRANT_READ, "shop-a") || allows(shop, RF_GRANT_REGISTER, "web"));
    assert_false(shop->may_monitor || shop->reads_all);
    assert_int_equal(shop->quota.members, RF_QUOTA_MEMBERS_DEFAULT);
    assert_int_equal(shop->quota.points, 7);
    assert_true(rf_tokens_named(tokens, "all")->may_monitor);
    assert_true(rf_tokens_named(tokens, "all")->reads_all);
    assert_null(rf_tokens_dns(tokens));
    rf_tokens_free(tokens);
}

static void the_lines_without_a_hash_are_found_by_no_hash(void **)
{
    struct rf_tokens *tokens = parse("anonymous read:*\n");
    const struct rf_token *anonymous = rf_tokens_anonymous(tokens);
    assert_ptr_equal(rf_tokens_dns(tokens), anonymous);
    assert_null(rf_tokens_find(tokens, anonymous->hash));
    assert_int_equal(anonymous->quota.members, UINT32_MAX);
    rf_tokens_free(tokens);
}

static void an_error_names_the_line_and_never_a_token(void **)
{
    static const char *const cases[][2] = {
        {"\n" SECRET " read:*", "line 2: expected a name, not the token itself"},
        {"shop " SECRET, "line 1: expected sha256:"},
        {"shop", "line 1: expected sha256:"},
        {"shop " ABC "0", "line 1: expected sha256:"},
        {"shop " ABC " " SECRET, "line 1: unknown grant; allowed"},
        {"anonymous " ABC, "line 1: unknown grant; allowed"},
        {"dns read", "line 1: unknown grant 'read'"},
        {"dns read:", "line 1: the pattern of read:"},
        {"dns register:a*b", "line 1: the pattern of register:"},
        {"dns points=-1", "line 1: points=: allowed"},
        {"dns members=4294967295", "line 1: members=: allowed"},
        {"a/b " ABC, "line 1: a name has"},
        {"dns\n\ndns", "lines 1 and 3 have the same name"},
        {"b " ABC "\nc " OTHER "\na " ABC, "lines 1 and 3 have the same token"},
    };
    for (size_t i = 0; i < RF_COUNTOF(cases); i++) {
        struct rf_tokens *tokens;
        struct rf_error err = {};
        assert_int_equal(rf_tokens_parse(rf_slice_text(cases[i][0]), &tokens, &err), -EINVAL);
        assert_memory_equal(err.text, cases[i][1], strlen(cases[i][1]));
        assert_null(strstr(err.text, "0123456789"));
    }
}

static void each_of_many_tokens_is_found(void **)
{
    constexpr int COUNT = 1000;
    static char text[COUNT * 100];
    size_t size = 0;
    for (unsigned i = 0; i < COUNT; i++) {
        size += (size_t)sprintf(text + size, "t%u sha256:%064x\n", i, i * 2654435761U);
    }
    struct rf_tokens *tokens = parse(text);
    assert_int_equal(rf_tokens_count(tokens), COUNT);
    for (unsigned i = 0; i < COUNT; i++) {
        (void)sprintf(text, "t%u", i);
        assert_int_equal(rf_tokens_find(tokens, rf_tokens_named(tokens, text)->hash)->line, i + 1);
    }
    rf_tokens_free(tokens);
}

static void a_token_file_has_one_token_and_is_not_empty(void **)
{
    char path[] = "/tmp/regfast-token-XXXXXX";
    char token[RF_TOKEN_SIZE_MAX + 1];
    assert_int_equal(close(mkstemp(path)), 0);
    const char *const wrong[] = {"", " \r\n", "a b", "a\nb", "-----BEGIN CERTIFICATE-----"};
    for (size_t i = 0; i < RF_COUNTOF(wrong); i++) {
        assert_int_equal(rf_secret_file_replace(path, rf_slice_text(wrong[i]), nullptr), 0);
        assert_int_equal(rf_token_read(path, token, nullptr), -EINVAL);
    }
    assert_int_equal(rf_secret_file_replace(path, rf_slice_text(" " SECRET "\r\n"), nullptr), 0);
    assert_int_equal(rf_token_read(path, token, nullptr), 0);
    assert_string_equal(token, SECRET);
    assert_int_equal(rf_secret_file_create(path, 0600, rf_slice_text("a"), nullptr), -EEXIST);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(rf_token_read(path, token, nullptr), -ENOENT);
    assert_int_equal(rf_token_read("/tmp", token, nullptr), -EINVAL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_hash_does_not_depend_on_the_tokens_before_it),
        cmocka_unit_test(a_line_has_its_grants_and_no_others),
        cmocka_unit_test(the_lines_without_a_hash_are_found_by_no_hash),
        cmocka_unit_test(an_error_names_the_line_and_never_a_token),
        cmocka_unit_test(each_of_many_tokens_is_found),
        cmocka_unit_test(a_token_file_has_one_token_and_is_not_empty),
    };
    return cmocka_run_group_tests_name("tokens", tests, nullptr, nullptr);
}
