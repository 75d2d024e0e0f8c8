/* SPDX-License-Identifier: MIT */
#include "tools/regfast/secure/certificate.h"

#include <errno.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <stdio.h>
#include <time.h>

#include "core/base/entries.h"
#include "core/base/random.h"
#include "core/base/text.h"
#include "core/encoding/address.h"
#include "core/security/secure_dir.h"

constexpr int BACKDATE_S = 3600; /* for clients whose clock is behind */
constexpr int SERIAL_BITS = 127; /* RFC 5280 wants a positive number */

struct extension {
    int nid; /* 0 ends a list */
    const char *value;
};

void rf_credential_fini(struct rf_credential *credential)
{
    EVP_PKEY_free(credential->key);
    X509_free(credential->certificate);
    *credential = (struct rf_credential){};
}

static int fail(struct rf_error *err)
{
    const char *reason = ERR_reason_error_string(ERR_get_error());
    return rf_error_set(err, -EIO, "cannot create a certificate: %s",
                        reason != nullptr ? reason : "out of memory");
}

static bool is_host_name(const char *host)
{
    const char *rest = strncmp(host, "*.", 2) == 0 ? host + 2 : host;
    const size_t size = strlen(rest);
    return size > 0 && strspn(rest, "0123456789.") < size && rest[0] != '.' &&
           rest[size - 1] != '.' && strstr(rest, "..") == nullptr &&
           strspn(rest, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.") ==
               size;
}

bool rf_certificate_names_have(const GENERAL_NAMES *names, GENERAL_NAME *name)
{
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        if (GENERAL_NAME_cmp(name, sk_GENERAL_NAME_value(names, i)) == 0) {
            return true;
        }
    }
    return false;
}

static int add_name(GENERAL_NAMES *names, const char *host, struct rf_error *err)
{
    const bool is_ip = rf_host_is_ip(host);
    if (!is_ip && !is_host_name(host)) {
        return rf_error_set(err, -EINVAL,
                            "-hosts %s: expected an IP address or a host name, without a port or "
                            "brackets",
                            RF_QUOTED(host));
    }
    GENERAL_NAME *name =
        a2i_GENERAL_NAME(nullptr, nullptr, nullptr, is_ip ? GEN_IPADD : GEN_DNS, host, 0);
    if (name != nullptr && rf_certificate_names_have(names, name)) {
        GENERAL_NAME_free(name);
        return 0;
    }
    if (name == nullptr || sk_GENERAL_NAME_push(names, name) <= 0) {
        GENERAL_NAME_free(name);
        return fail(err);
    }
    return 0;
}

static int add_names(GENERAL_NAMES *names, const char *hosts, struct rf_error *err)
{
    struct rf_entries entries = rf_entries(hosts);
    const char *entry;
    size_t size;
    int code;
    while ((code = rf_entries_next(&entries, &entry, &size, err)) == 1) {
        char host[RF_HOST_SIZE_MAX + 1];
        if (size >= sizeof(host)) {
            return rf_error_set(err, -EINVAL, "-hosts: name of %zu bytes, allowed %d", size,
                                RF_HOST_SIZE_MAX);
        }
        snprintf(host, sizeof(host), "%.*s", (int)size, entry);
        if ((code = add_name(names, host, err)) < 0) {
            return code;
        }
    }
    return code < 0 ? rf_error_prefix(err, code, "-hosts") : 0;
}

int rf_certificate_names(const char *hosts, GENERAL_NAMES **ret_names, struct rf_error *err)
{
    *ret_names = GENERAL_NAMES_new();
    if (*ret_names == nullptr) {
        return fail(err);
    }
    const int code = add_names(*ret_names, RF_TLS_SERVER_NAME ",localhost,127.0.0.1,::1", err);
    if (code < 0 || hosts == nullptr) {
        return code;
    }
    return add_names(*ret_names, hosts, err);
}

static bool set_subject(X509 *certificate, const char *common_name)
{
    X509_NAME *subject = X509_NAME_new();
    const bool is_ok =
        subject != nullptr &&
        X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_ASC, (const unsigned char *)common_name,
                                   -1, -1, 0) == 1 &&
        X509_set_subject_name(certificate, subject) == 1;
    X509_NAME_free(subject);
    return is_ok;
}

/* Returns an unsigned certificate without an issuer, or NULL. */
static X509 *begin(EVP_PKEY *key, const char *common_name, unsigned days)
{
    X509 *certificate = X509_new();
    BIGNUM *serial = BN_new();
    const bool is_ok =
        certificate != nullptr && serial != nullptr && key != nullptr &&
        X509_set_version(certificate, X509_VERSION_3) == 1 &&
        BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
        BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(certificate)) != nullptr &&
        X509_gmtime_adj(X509_getm_notBefore(certificate), -BACKDATE_S) != nullptr &&
        X509_time_adj_ex(X509_getm_notAfter(certificate), (int)days, 0, nullptr) != nullptr &&
        set_subject(certificate, common_name) && X509_set_pubkey(certificate, key) == 1;
    BN_free(serial);
    if (!is_ok) {
        X509_free(certificate);
        return nullptr;
    }
    return certificate;
}

static bool sign(X509 *certificate, const struct extension *extensions,
                 const struct rf_credential *issuer)
{
    X509V3_CTX context;
    X509V3_set_ctx(&context, issuer->certificate, certificate, nullptr, nullptr, 0);
    bool is_ok = X509_set_issuer_name(certificate, X509_get_subject_name(issuer->certificate)) == 1;
    for (; is_ok && extensions->nid != 0; extensions++) {
        X509_EXTENSION *extension =
            X509V3_EXT_nconf_nid(nullptr, &context, extensions->nid, extensions->value);
        is_ok = extension != nullptr && X509_add_ext(certificate, extension, -1) == 1;
        X509_EXTENSION_free(extension);
    }
    return is_ok && X509_sign(certificate, issuer->key, EVP_sha256()) > 0;
}

int rf_certificate_create_ca(struct rf_credential *ca, struct rf_error *err)
{
    static const struct extension extensions[] = {
        {NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
        {NID_key_usage, "critical,keyCertSign"},
        {NID_subject_key_identifier, "hash"},
        {},
    };
    /* With distinct names, a client that has another cluster's CA reports an unknown issuer, and
     * not a bad signature. */
    char name[sizeof("regfast CA 0123456789abcdef")];
    snprintf(name, sizeof(name), "regfast CA %016llx", (unsigned long long)rf_random_seed());
    ca->key = EVP_EC_gen("P-256");
    ca->certificate = begin(ca->key, name, RF_CA_DAYS);
    return ca->certificate != nullptr && sign(ca->certificate, extensions, ca) ? 0 : fail(err);
}

int rf_certificate_issue(const struct rf_credential *ca, GENERAL_NAMES *names, unsigned days,
                         struct rf_credential *server, struct rf_error *err)
{
    static const struct extension extensions[] = {
        {NID_basic_constraints, "critical,CA:FALSE"},
        {NID_key_usage, "critical,digitalSignature"},
        {NID_ext_key_usage, "serverAuth"},
        {NID_subject_key_identifier, "hash"},
        {NID_authority_key_identifier, "keyid"},
        {},
    };
    const ASN1_TIME *ca_end = X509_get0_notAfter(ca->certificate);
    if (X509_check_private_key(ca->certificate, ca->key) != 1) {
        return rf_error_set(err, -EINVAL, "ca.key is not the key of ca.pem; restore both");
    }
    if (ASN1_TIME_cmp_time_t(ca_end, time(nullptr)) <= 0) {
        return rf_error_set(err, -EINVAL,
                            "the CA has expired; create a new one with regfast secure init");
    }
    server->key = server->key != nullptr ? server->key : EVP_EC_gen("P-256");
    X509_free(server->certificate);
    X509 *certificate = server->certificate = begin(server->key, RF_TLS_SERVER_NAME, days);
    const bool is_ok = certificate != nullptr &&
                       (ASN1_TIME_compare(X509_get0_notAfter(certificate), ca_end) <= 0 ||
                        X509_set1_notAfter(certificate, ca_end) == 1) &&
                       X509_add1_ext_i2d(certificate, NID_subject_alt_name, names, 0, 0) == 1 &&
                       sign(certificate, extensions, ca);
    return is_ok ? 0 : fail(err);
}
