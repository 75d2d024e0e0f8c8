/* SPDX-License-Identifier: MIT
 *
 * secure.c - regfast secure: creates and maintains the CA, certificate, gossip key and tokens of a
 * cluster. It changes only files.
 */
#include <errno.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/countof.h"
#include "core/base/scope.h"
#include "core/base/text.h"
#include "core/encoding/base64.h"
#include "core/encoding/digits.h"
#include "core/os/text_file.h"
#include "core/security/tokens.h"
#include "tools/regfast/print/sentence.h"
#include "tools/regfast/program.h"
#include "tools/regfast/secure/directory.h"

#define DISTRIBUTE "to every registry, and reload each (SIGHUP)"

constexpr int DAYS_DEFAULT = 365;
constexpr int GOSSIP_KEY_SIZE = 32;
constexpr int DATE_SIZE = sizeof("2000-01-01");

static const char tokens_head[] = "# One token per line: NAME sha256:HASH GRANT...\n"
                                  "# See regfast secure -help. SIGHUP reloads this file.\n";

/* What a command has done: its files, and lines for a reader. */
struct report {
    json_t *files;
    json_t *removed;         /* names of the certificate, or grants of the token */
    char expires[DATE_SIZE]; /* of a new certificate, or empty */
    FILE *text;
};

static void add_file(struct report *report, const char *dir, const char *name, const char *use)
{
    const char *path = RF_DIRECTORY_PATH(dir, name);
    (void)json_array_append_new(report->files, rf_cli_json_name(path));
    fprintf(report->text, "%s: %s\n", path, use);
}

static void add_expiry(struct report *report, const X509 *certificate, const X509 *ca)
{
    struct tm end = {};
    (void)ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end);
    (void)strftime(report->expires, sizeof(report->expires), "%Y-%m-%d", &end);
    fprintf(report->text, "The certificate expires on %s; %s.\n", report->expires,
            ASN1_TIME_compare(X509_get0_notAfter(certificate), X509_get0_notAfter(ca)) < 0
                ? "regfast secure renew extends it"
                : "so does the CA, which must be replaced by then");
}

static unsigned days_of(const struct cli_options *options)
{
    return options->days != 0 ? options->days : DAYS_DEFAULT;
}

/* ---- init ---- */

static const char *const init_files[] = {
    RF_DIR_CA_KEY, RF_SECURE_CA,  RF_DIR_REGISTRY "/" RF_SECURE_CA,     RF_DIR_KEY,
    RF_DIR_CERT,   RF_DIR_TOKENS, RF_DIR_REGISTRY "/" RF_SECURE_KEYRING};

constexpr int INIT_FILES_COUNT = RF_COUNTOF(init_files);

static int make_directory(const char *path, mode_t mode, struct rf_error *err)
{
    if (mkdir(path, mode) < 0 && errno != EEXIST) {
        const int code = -errno;
        return rf_error_set(err, code, "cannot create %s: %s", path, rf_strerror(code));
    }
    return 0;
}

static int prepare_directory(const char *dir, struct rf_error *err)
{
    int code = make_directory(dir, 0755, err);
    if (code < 0) {
        return code;
    }
    code = rf_directory_lock(dir, err);
    for (size_t i = 0; code == 0 && i < INIT_FILES_COUNT; i++) {
        const char *path = RF_DIRECTORY_PATH(dir, init_files[i]);
        struct stat status;
        if (lstat(path, &status) == 0) {
            code = rf_error_set(err, -EEXIST,
                                "%s exists, and init overwrites nothing; choose another directory, "
                                "or use regfast secure renew",
                                path);
        }
    }
    if (code < 0) {
        return code;
    }
    return make_directory(RF_DIRECTORY_PATH(dir, RF_DIR_REGISTRY), 0700, err);
}

static int write_keyring(const char *dir, struct rf_error *err)
{
    uint8_t key[GOSSIP_KEY_SIZE];
    char text[RF_BASE64_SIZE(GOSSIP_KEY_SIZE) + sizeof("[\"\"]\n")] = "[\"";
    if (RAND_priv_bytes(key, sizeof(key)) != 1) {
        return rf_error_set(err, -EIO, "OpenSSL has no random numbers");
    }
    rf_base64_encode(key, sizeof(key), text + strlen(text));
    strcat(text, "\"]\n");
    return rf_directory_write(dir, RF_DIR_REGISTRY "/" RF_SECURE_KEYRING, RF_MODE_SECRET,
                              rf_slice_text(text), err);
}

/* Leaves no file behind after an error. */
static int write_init_files(const char *dir, const struct rf_credential *ca,
                            const struct rf_credential *server, struct rf_error *err)
{
    const struct rf_credential pem[] = {/* in the order of init_files */
                                        {.key = ca->key},
                                        {.certificate = ca->certificate},
                                        {.certificate = ca->certificate},
                                        {.key = server->key},
                                        {.certificate = server->certificate}};
    int code = 0;
    for (size_t i = 0; code == 0 && i < RF_COUNTOF(pem); i++) {
        code = rf_directory_write_pem(dir, init_files[i],
                                      pem[i].key != nullptr ? RF_MODE_SECRET : RF_MODE_PUBLIC,
                                      pem[i].key, pem[i].certificate, err);
    }
    if (code == 0) {
        code =
            rf_directory_write(dir, RF_DIR_TOKENS, RF_MODE_SECRET, rf_slice_text(tokens_head), err);
    }
    if (code == 0) {
        code = write_keyring(dir, err);
    }
    for (size_t i = 0; code < 0 && i < INIT_FILES_COUNT; i++) {
        (void)unlink(RF_DIRECTORY_PATH(dir, init_files[i])); /* it did not exist before */
    }
    return code;
}

static void free_names(GENERAL_NAMES **names)
{
    GENERAL_NAMES_free(*names);
}

static int run_init(const struct cli_options *options, const char *dir, struct report *report,
                    struct rf_error *err)
{
    [[gnu::cleanup(rf_credential_fini)]] struct rf_credential ca = {};
    [[gnu::cleanup(rf_credential_fini)]] struct rf_credential server = {};
    [[gnu::cleanup(free_names)]] GENERAL_NAMES *names = nullptr;
    int code = rf_certificate_names(options->hosts, &names, err);
    if (code < 0) {
        return code;
    }
    code = rf_certificate_create_ca(&ca, err);
    if (code < 0) {
        return code;
    }
    code = rf_certificate_issue(&ca, names, days_of(options), &server, err);
    if (code < 0) {
        return code;
    }
    code = prepare_directory(dir, err);
    if (code < 0) {
        return code;
    }
    code = write_init_files(dir, &ca, &server, err);
    if (code < 0) {
        return code;
    }
    add_file(report, dir, RF_DIR_REGISTRY, "copy it to every registry, as its -secure-dir");
    add_file(report, dir, RF_SECURE_CA, "give it to clients, as REGFAST_CA");
    add_file(report, dir, RF_DIR_CA_KEY, "keep it here; only regfast secure renew needs it");
    add_expiry(report, server.certificate, ca.certificate);
    return 0;
}

/* ---- renew ---- */

static void add_dropped_names(struct report *report, const GENERAL_NAMES *old_names,
                              const GENERAL_NAMES *names)
{
    for (int i = 0; i < sk_GENERAL_NAME_num(old_names); i++) {
        GENERAL_NAME *name = sk_GENERAL_NAME_value(old_names, i);
        STACK_OF(CONF_VALUE) *texts = i2v_GENERAL_NAME(nullptr, name, nullptr);
        if (texts != nullptr && !rf_certificate_names_have(names, name)) {
            const char *text = sk_CONF_VALUE_value(texts, 0)->value;
            (void)json_array_append_new(report->removed, rf_cli_json_name(text));
            fprintf(report->text, "Dropped the name %s; to keep it, add it to -hosts.\n", text);
        }
        sk_CONF_VALUE_pop_free(texts, X509V3_conf_free);
    }
}

/* The key stays, so that one file changes and a registry never reads half of a pair. */
static int run_renew(const struct cli_options *options, const char *dir, struct report *report,
                     struct rf_error *err)
{
    [[gnu::cleanup(rf_credential_fini)]] struct rf_credential ca = {};
    [[gnu::cleanup(rf_credential_fini)]] struct rf_credential server = {};
    [[gnu::cleanup(free_names)]] GENERAL_NAMES *names = nullptr;
    [[gnu::cleanup(free_names)]] GENERAL_NAMES *old_names = nullptr;
    int code = rf_directory_lock(dir, err);
    if (code < 0) {
        return code;
    }
    code = rf_directory_read_pem(dir, RF_DIR_CA_KEY, RF_SECURE_CA, &ca, err);
    if (code < 0) {
        return code;
    }
    code = rf_directory_read_pem(dir, RF_DIR_KEY, RF_DIR_CERT, &server, err);
    if (code < 0) {
        return code;
    }
    old_names = X509_get_ext_d2i(server.certificate, NID_subject_alt_name, nullptr, nullptr);
    if (options->hosts == nullptr) {
        names = X509_get_ext_d2i(server.certificate, NID_subject_alt_name, nullptr, nullptr);
    }
    if (names == nullptr) {
        code = rf_certificate_names(options->hosts, &names, err);
    }
    if (code < 0) {
        return code;
    }
    code = rf_certificate_issue(&ca, names, days_of(options), &server, err);
    if (code < 0) {
        return code;
    }
    code =
        rf_directory_write_pem(dir, RF_DIR_CERT, RF_MODE_REPLACE, nullptr, server.certificate, err);
    if (code < 0) {
        return code;
    }
    add_file(report, dir, RF_DIR_CERT, "copy it to every registry");
    add_expiry(report, server.certificate, ca.certificate);
    add_dropped_names(report, old_names, names);
    return 0;
}

/* ---- token and revoke ---- */

/* Reads the tokens file. *ret_line is the number of the line with this name, or 0. */
static int read_tokens(const char *dir, const char *name, struct rf_slice *ret_text,
                       unsigned *ret_line, struct rf_error *err)
{
    struct rf_tokens *tokens;
    int code = rf_directory_lock(dir, err);
    if (code < 0) {
        return code;
    }
    code = rf_directory_read(dir, RF_DIR_TOKENS, ret_text, err);
    if (code < 0) {
        return code;
    }
    if (rf_tokens_parse(*ret_text, &tokens, err) < 0) {
        return rf_error_prefix(err, -EBADMSG, "%s", RF_DIRECTORY_PATH(dir, RF_DIR_TOKENS));
    }
    const struct rf_token *token = rf_tokens_named(tokens, name);
    *ret_line = token != nullptr ? token->line : 0;
    rf_tokens_free(tokens);
    return 0;
}

/* Replaces the tokens file with `before` and `after`, as separate lines. */
static int write_tokens(const char *dir, struct rf_slice before, const char *after,
                        struct rf_error *err)
{
    const bool lacks_newline = before.size > 0 && before.data[before.size - 1] != '\n';
    RF_AUTO_FREE char *text = rf_asprintf("%.*s%s%s", (int)before.size, (const char *)before.data,
                                          lacks_newline ? "\n" : "", after);
    const bool is_blank = text[strspn(text, " \t\r\n")] == '\0'; /* a registry would refuse it */
    return rf_directory_write(dir, RF_DIR_TOKENS, RF_MODE_REPLACE,
                              rf_slice_text(is_blank ? tokens_head : text), err);
}

static int print_hash(FILE *line, const char *token, struct rf_error *err)
{
    uint8_t hash[RF_TOKEN_HASH_SIZE];
    struct rf_token_hasher *hasher = rf_token_hasher_new();
    const bool is_hashed = hasher != nullptr && rf_token_hash(hasher, rf_slice_text(token), hash);
    rf_token_hasher_free(hasher);
    if (!is_hashed) {
        return rf_error_set(err, -ENOMEM, "out of memory");
    }
    char digits[2 * sizeof(hash) + 1];
    rf_hex_bytes(digits, hash, sizeof(hash));
    fprintf(line, " sha256:%s", digits);
    return 0;
}

/* Formats and validates the line of `words`: a name and grants. An empty `token` has no hash. The
 * caller frees *ret_line, also after an error. */
static int format_line(char **words, int count, const char *token, char **ret_line,
                       struct rf_error *err)
{
    size_t size;
    FILE *line = RF_MUST(open_memstream(ret_line, &size));
    int code = 0;
    for (int i = 0; code == 0 && i < count; i++) {
        if (words[i][0] == '\0' || words[i][0] == '#' || strpbrk(words[i], " \t\r\n") != nullptr) {
            code = rf_error_set(err, -EINVAL, "%s: expected one word, such as 'read:web-*'",
                                RF_QUOTED(words[i]));
        }
        fprintf(line, "%s%s", i == 0 ? "" : " ", words[i]);
        if (code == 0 && i == 0 && token[0] != '\0') {
            code = print_hash(line, token, err);
        }
    }
    fputc('\n', line);
    if (fclose(line) != 0) {
        return rf_error_set(err, -ENOMEM, "out of memory");
    }
    if (code < 0) {
        return code;
    }
    return rf_tokens_check_line(*ret_line, err);
}

static int add_token(const char *dir, const char *name, char *token, const char *line,
                     struct report *report, struct rf_error *err)
{
    struct rf_slice text = {};
    unsigned number = 0;
    int code = read_tokens(dir, name, &text, &number, err);
    if (code == 0 && number != 0) {
        code = rf_error_set(err, -EEXIST,
                            "%s has the token '%s' in line %u; edit its grants there, or choose "
                            "another name",
                            RF_DIRECTORY_PATH(dir, RF_DIR_TOKENS), name, number);
    }
    char file[RF_TOKEN_NAME_SIZE_MAX + sizeof(".token")];
    snprintf(file, sizeof(file), "%s.token", name);
    bool is_created = false;
    if (code == 0 && token[0] != '\0') {
        code =
            rf_directory_write(dir, file, RF_MODE_SECRET, rf_slice_text(strcat(token, "\n")), err);
        is_created = code == 0;
    }
    if (code == 0) {
        code = write_tokens(dir, text, line, err);
    }
    rf_text_file_free(text);
    if (code < 0 && is_created) {
        (void)unlink(RF_DIRECTORY_PATH(dir, file)); /* best effort */
    } else if (is_created) {
        add_file(report, dir, file, "give it to the client, as REGFAST_TOKEN_FILE");
    }
    return code;
}

static int run_token(const struct cli_options *options, const char *dir, struct report *report,
                     struct rf_error *err)
{
    const char *name = options->arguments[2];
    char token[RF_TOKEN_SIZE_MAX + 1] = "";
    RF_AUTO_FREE char *line = nullptr;
    int code = rf_token_name_has_hash(name) ? rf_token_generate(token, err) : 0;
    if (code == 0) {
        code = format_line(options->arguments + 2, options->arguments_count - 2, token, &line, err);
    }
    if (code == 0) {
        code = add_token(dir, name, token, line, report, err);
    }
    if (code == 0) {
        add_file(report, dir, RF_DIR_TOKENS, "copy it " DISTRIBUTE);
    }
    return code;
}

/* Prints the grants of a token's line as arguments for `regfast secure token`. */
static void add_grants(struct report *report, const char *line)
{
    RF_AUTO_FREE char *words = RF_MUST(strndup(line, strcspn(line, "\n")));
    char *rest;
    fprintf(report->text, "Removed %s with the grants:", strtok_r(words, " \t\r", &rest));
    for (const char *word;
         (word = strtok_r(nullptr, " \t\r", &rest)) != nullptr && word[0] != '#';) {
        if (strncmp(word, "sha256:", strlen("sha256:")) != 0) {
            (void)json_array_append_new(report->removed, rf_cli_json_name(word));
            fprintf(report->text, " %s", CLI_WORD(word));
        }
    }
    fputc('\n', report->text);
}

static int run_revoke(const struct cli_options *options, const char *dir, struct report *report,
                      struct rf_error *err)
{
    const char *name = options->arguments[2];
    struct rf_slice text = {};
    unsigned number = 0;
    int code = read_tokens(dir, name, &text, &number, err);
    if (code == 0 && number == 0) {
        code = rf_error_set(err, RF_ENOTFOUND,
                            "%s has no token of that name; give the first word of its line there",
                            RF_DIRECTORY_PATH(dir, RF_DIR_TOKENS));
    }
    if (code == 0) {
        const char *start = (const char *)text.data;
        const char *line = start;
        while (--number > 0) {
            line = strchr(line, '\n') + 1;
        }
        add_grants(report, line);
        const char *end = strchrnul(line, '\n');
        code =
            write_tokens(dir, rf_slice(start, (size_t)(line - start)), end + (*end == '\n'), err);
    }
    rf_text_file_free(text);
    if (code == 0) {
        char file[RF_TOKEN_NAME_SIZE_MAX + sizeof(".token")];
        snprintf(file, sizeof(file), "%s.token", name);
        (void)unlink(RF_DIRECTORY_PATH(dir, file)); /* it may have been moved */
        add_file(report, dir, RF_DIR_TOKENS, "copy it " DISTRIBUTE);
    }
    return code;
}

/* ---- the command ---- */

static const struct operation {
    const char *name;
    const char *arguments;
    int count_min, count_max; /* of words, with the operation's name */
    bool issues_certificate;
    int (*run)(const struct cli_options *options, const char *dir, struct report *report,
               struct rf_error *err);
} operations[] = {
    {"init", "DIR", 2, 2, true, run_init},
    {"token", "DIR NAME GRANT...", 4, INT_MAX, false, run_token},
    {"revoke", "DIR NAME", 3, 3, false, run_revoke},
    {"renew", "DIR", 2, 2, true, run_renew},
};

static int run(const struct operation *operation, const struct cli_options *options)
{
    char *text = nullptr;
    size_t size;
    struct rf_error err = {};
    struct report report = {.files = json_array(),
                            .removed = json_array(),
                            .text = RF_MUST(open_memstream(&text, &size))};
    const int code = operation->run(options, options->arguments[1], &report, &err);
    (void)fclose(report.text);
    int status = CLI_OK;
    if (code < 0) {
        status = rf_cli_fail(code, "secure %s: %s", operation->name, err.text);
    } else if (options->json) {
        status = rf_cli_print_json(json_pack("{s:O,s:O,s:s*}", "files", report.files, "removed",
                                             report.removed, "expires",
                                             report.expires[0] != '\0' ? report.expires : nullptr));
    } else {
        rf_cli_print("%s", text);
    }
    json_decref(report.files);
    json_decref(report.removed);
    free(text);
    return status;
}

int rf_cli_secure(const struct cli_options *options)
{
    const int count = options->arguments_count;
    for (size_t i = 0; i < RF_COUNTOF(operations); i++) {
        const struct operation *operation = &operations[i];
        if (strcmp(options->arguments[0], operation->name) != 0) {
            continue;
        }
        if (count < operation->count_min || count > operation->count_max ||
            options->arguments[1][0] == '\0') {
            return rf_cli_fail(-EINVAL, "secure %s: expected %s; see regfast secure --help",
                               operation->name, operation->arguments);
        }
        if (!operation->issues_certificate && (options->hosts != nullptr || options->days != 0)) {
            return rf_cli_fail(-EINVAL, "secure %s: -hosts and -days are for init and renew",
                               operation->name);
        }
        return run(operation, options);
    }
    return rf_cli_fail(-EINVAL,
                       "secure: unknown operation %s; allowed are init, token, revoke, renew",
                       RF_QUOTED(options->arguments[0]));
}
