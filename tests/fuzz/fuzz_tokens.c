/* SPDX-License-Identifier: MIT
 *
 * fuzz_tokens.c - the input as a tokens file. Each line of an accepted file can be found, and has
 * no pattern that the file lacks. A refusal shows no word that is as long as a token.
 */
#include <errno.h>
#include <stdlib.h>

#include "core/base/assert.h"
#include "core/security/tokens.h"
#include "core/value/member.h"

constexpr int SECRET_SIZE_MIN = 32;

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_token(const struct rf_tokens *tokens, const struct rf_token *token,
                        struct rf_slice file)
{
    RF_ASSERT((rf_tokens_find(tokens, token->hash) == token) ==
              rf_token_name_has_hash(token->name));
    RF_ASSERT(token->quota.members > 0 && token->quota.points > 0);
    unsigned count = 0;
    for (size_t grant = 0; grant < RF_GRANTS_COUNT; grant++) {
        for (struct rf_slice rest = token->patterns[grant]; rest.size > 0; count++) {
            const struct rf_slice text = rf_patterns_take(&rest).text;
            RF_ASSERT(rf_patterns_match(token->patterns[grant], text));
            RF_ASSERT(count == 0 ? rf_slice_equal_text(text, RF_REGISTRY_GROUP)
                                 : memmem(file.data, file.size, text.data, text.size) != nullptr);
        }
    }
    RF_ASSERT(count == token->patterns_count + 1 && count <= RF_TOKEN_PATTERNS_MAX + 1);
    RF_ASSERT(token->reads_all ==
              rf_patterns_match(token->patterns[RF_GRANT_READ], rf_slice("", 0)));
}

static void check_tokens(const struct rf_tokens *tokens, struct rf_slice file)
{
    char *copy = strndup((const char *)file.data, file.size);
    size_t count = 0;
    for (char *rest = copy, *line; (line = strsep(&rest, "\n")) != nullptr;) {
        line += strspn(line, " \t\r");
        line[strcspn(line, " \t\r")] = '\0';
        if (*line != '\0' && *line != '#') {
            check_token(tokens, rf_tokens_named(tokens, line), file);
            count++;
        }
    }
    RF_ASSERT(count == rf_tokens_count(tokens));
    free(copy);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct rf_slice file = rf_slice(size > 0 ? data : (const uint8_t *)"", size);
    struct rf_tokens *tokens;
    struct rf_error err = {};
    const int code = rf_tokens_parse(file, &tokens, &err);
    if (code == 0) {
        check_tokens(tokens, file);
        rf_tokens_free(tokens);
        return 0;
    }
    RF_ASSERT(code == -EINVAL);
    for (const char *at = err.text; *at != '\0'; at++) {
        RF_ASSERT(strcspn(at, " \\") < SECRET_SIZE_MIN);
    }
    return 0;
}
