/* SPDX-License-Identifier: MIT
 *
 * keyring.c - regfast keyring: lists or changes the gossip encryption keys on all nodes.
 */
#include <errno.h>
#include <string.h>

#include "core/os/text_file.h"
#include "gossip/envelope/keyring.h"
#include "tools/common/table.h"
#include "tools/regfast/admin/keyring_api.h"

static int print_keys(const json_t *result)
{
    static const struct rf_column columns[] = {
        {"FINGERPRINT", RF_VERBATIM}, {"NODES", RF_NUMBER}, {"IN USE", RF_NUMBER}};
    struct rf_table table = {RF_TABLE(columns), .is_list = true};
    size_t i;
    json_t *key;
    json_array_foreach(json_object_get(result, "keys"), i, key)
    {
        rf_table_add(&table, "%s", rf_cli_field(key, "fingerprint", "?"));
        rf_table_add(&table, "%lld", rf_cli_number(key, "nodes"));
        rf_table_add(&table, "%lld", rf_cli_number(key, "primary"));
    }
    if (table.count > 0) {
        rf_table_print(&table, stdout);
    }
    return CLI_OK;
}

static int run(const struct cli_options *options, const char *operation, const char *key)
{
    json_auto_t *result = nullptr;
    const int status = rf_cli_keyring_ask(options, operation, key, &result);
    if (result == nullptr) {
        return status;
    }
    const int printed = options->json ? rf_cli_print_json(json_incref(result)) : print_keys(result);
    return status != CLI_OK ? status : printed;
}

static int run_with_input(const struct cli_options *options, const char *operation)
{
    constexpr int LINE_SIZE_MAX = 128;
    char line[LINE_SIZE_MAX + RF_LINE_EXTRA_SIZE];
    struct rf_lines lines = {.file = stdin, .text = line, .size_max = LINE_SIZE_MAX};
    struct rf_error err;
    const int status = rf_lines_next(&lines, &err) < 0
                           ? rf_cli_fail(-EINVAL, "keyring: standard input: %s", err.text)
                       : lines.size == 0 ? rf_cli_fail(-EINVAL, "keyring: no key on standard input")
                                         : run(options, operation, line);
    explicit_bzero(line, sizeof(line));
    return status;
}

int rf_cli_keyring(const struct cli_options *options)
{
    const char *operation = options->arguments[0];
    const char *key = options->arguments_count > 1 ? options->arguments[1] : nullptr;
    if (strcmp(operation, "rotate") == 0) {
        return rf_cli_keyring_rotate(options);
    }
    const bool is_list = strcmp(operation, "list") == 0;
    if (!is_list && strcmp(operation, "install") != 0 && strcmp(operation, "use") != 0 &&
        strcmp(operation, "remove") != 0) {
        return rf_cli_fail(
            -EINVAL, "keyring: unknown operation, allowed list, install, use, remove, rotate");
    }
    if ((key == nullptr) != is_list) {
        return rf_cli_fail(-EINVAL, "keyring: expected list, or install, use or remove and a KEY");
    }
    if (key != nullptr && strcmp(key, "-") == 0) {
        return run_with_input(options, operation);
    }
    if (key != nullptr && strlen(key) != RF_KEY_FINGERPRINT_SIZE - 1) {
        return rf_cli_fail(-EINVAL,
                           "keyring %s: expected a fingerprint, or - with the key on standard "
                           "input, because other users can see arguments",
                           operation);
    }
    return run(options, operation, key);
}
