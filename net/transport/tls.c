/* SPDX-License-Identifier: MIT
 *
 * Every function leaves OpenSSL's error queue empty, which SSL_get_error relies on.
 */
#include "net/transport/tls.h"

#include <errno.h>
#include <limits.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/alloc.h"
#include "core/os/text_file.h"
#include "core/security/tls_files.h"
#include "core/security/tls_groups.h"

constexpr int OVERDUE_S_MAX = 30 * 24 * 3600;
/* 1: the content type */
constexpr int RECORD_OVERHEAD = SSL3_RT_HEADER_LENGTH + 1 + EVP_GCM_TLS_TAG_LEN;

/* AES-128 is the fastest. A client without AES instructions lists ChaCha20 first, and gets it. */
#define CIPHER_SUITES "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"

struct rf_tls_context {
    SSL_CTX *ssl;
    struct rf_tls_validity validity;
};

/* Takes the oldest error, which is the cause of the others. */
static unsigned long take_error(void)
{
    const unsigned long error = ERR_get_error();
    ERR_clear_error();
    return error;
}

static const char *reason_of(unsigned long error)
{
    const char *reason = ERR_reason_error_string(error);
    return reason != nullptr ? reason : "unknown error";
}

/* ---- the BIO ---- */

static int bio_read(BIO *bio, char *out, size_t size, size_t *ret_size)
{
    struct rf_tls_session *session = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    *ret_size = rf_size_min(session->records.size, size);
    if (*ret_size == 0) {
        BIO_set_retry_read(bio);
        return 0;
    }
    memcpy(out, session->records.data, *ret_size);
    session->records = rf_slice_after(session->records, *ret_size);
    return 1;
}

static int bio_write(BIO *bio, const char *data, size_t size, size_t *ret_size)
{
    struct rf_tls_session *session = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    if (!rf_buffer_append(session->pool, &session->output, (const uint8_t *)data, size)) {
        session->is_out_of_buffers = true;
        return 0;
    }
    *ret_size = size;
    return 1;
}

static long bio_control(BIO *, int command, long, void *)
{
    return command == BIO_CTRL_FLUSH;
}

/* Never freed: sessions outlive their context. */
static BIO_METHOD *bio_method;

static void create_bio_method(void)
{
    bio_method = RF_MUST(BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "regfast"));
    (void)BIO_meth_set_read_ex(bio_method, bio_read); /* these only store a pointer */
    (void)BIO_meth_set_write_ex(bio_method, bio_write);
    (void)BIO_meth_set_ctrl(bio_method, bio_control);
}

/* ---- the context ---- */

struct rf_tls_validity rf_tls_validity_of(int64_t begin_s, int64_t end_s)
{
    return (struct rf_tls_validity){.begin_s = begin_s,
                                    .end_s = end_s,
                                    .overdue_s = end_s - MIN((end_s - begin_s) / 5, OVERDUE_S_MAX),
                                    .required_end_s = end_s};
}

/* Returns false if the dates of the certificate at `index` are invalid. */
static bool narrow_validity(struct rf_tls_validity *validity, rf_certificates *chain, int index)
{
    if (!rf_chain_is_on_path(chain, index)) {
        return true;
    }
    const X509 *certificate = sk_X509_value(chain, index);
    struct tm begin;
    struct tm end;
    if (ASN1_TIME_to_tm(X509_get0_notBefore(certificate), &begin) != 1 ||
        ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end) != 1) {
        return false;
    }
    const struct rf_tls_validity own = rf_tls_validity_of(timegm(&begin), timegm(&end));
    validity->begin_s = MAX(validity->begin_s, own.begin_s);
    validity->end_s = MIN(validity->end_s, own.end_s);
    validity->overdue_s = MIN(validity->overdue_s, own.overdue_s);
    if (rf_chain_is_required(chain, index)) {
        validity->required_end_s = MIN(validity->required_end_s, own.end_s);
    }
    return true;
}

static int use_chain(struct rf_tls_context *context, struct rf_slice pem, struct rf_error *err)
{
    rf_certificates *chain = rf_pem_certificates(pem, err);
    int code = chain != nullptr ? 0 : -EINVAL;
    for (int i = 0; code == 0 && i < sk_X509_num(chain); i++) {
        X509 *certificate = sk_X509_value(chain, i);
        if (!narrow_validity(&context->validity, chain, i) ||
            (i == 0 ? SSL_CTX_use_certificate(context->ssl, certificate)
                    : SSL_CTX_add1_chain_cert(context->ssl, certificate)) != 1) {
            code = rf_error_set(err, -EINVAL, "certificate %d cannot be used: %s", i + 1,
                                reason_of(take_error()));
        }
    }
    sk_X509_pop_free(chain, X509_free);
    return code;
}

static int use_key(struct rf_tls_context *context, struct rf_slice pem, struct rf_error *err)
{
    EVP_PKEY *key = rf_pem_key(pem, SSL_CTX_get0_certificate(context->ssl), err);
    int code = key != nullptr ? 0 : -EINVAL;
    if (code == 0 && SSL_CTX_use_PrivateKey(context->ssl, key) != 1) {
        code = rf_error_set(err, -EINVAL, "the key cannot be used: %s", reason_of(take_error()));
    }
    EVP_PKEY_free(key);
    ERR_clear_error();
    return code;
}

static int use_file(struct rf_tls_context *context, const char *option, const char *path,
                    int (*use)(struct rf_tls_context *, struct rf_slice, struct rf_error *),
                    struct rf_error *err)
{
    struct rf_slice contents;
    int code = rf_pem_file_read(path, &contents, err);
    if (code == 0) {
        code = use(context, contents, err);
        rf_text_file_free(contents);
    }
    return code < 0 ? rf_error_prefix(err, code, "%s '%s'", option, path) : 0;
}

/* ALPN only satisfies the client: the decrypted bytes select the protocol. */
static int select_protocol(SSL *, const unsigned char **ret_name, unsigned char *ret_size,
                           const unsigned char *offered, unsigned offered_size, void *)
{
    static const unsigned char ours[] = "\x02h2\x08http/1.1";
    unsigned char *name;
    if (SSL_select_next_proto(&name, ret_size, ours, sizeof(ours) - 1, offered, offered_size) !=
        OPENSSL_NPN_NEGOTIATED) {
        return SSL_TLSEXT_ERR_ALERT_FATAL; /* RFC 7301, 3.2 */
    }
    *ret_name = name;
    return SSL_TLSEXT_ERR_OK;
}

/* Sets everything that matters, whatever the system's openssl.cnf says. */
static int configure(SSL_CTX *ssl, struct rf_error *err)
{
    SSL_CTX_set_options(ssl, SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
    SSL_CTX_set_mode(ssl, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_verify(ssl, SSL_VERIFY_NONE, nullptr);
    SSL_CTX_set_alpn_select_cb(ssl, select_protocol, nullptr);
    if (SSL_CTX_set_min_proto_version(ssl, TLS1_3_VERSION) != 1 ||
        SSL_CTX_set_max_proto_version(ssl, TLS1_3_VERSION) != 1 ||
        SSL_CTX_set_num_tickets(ssl, 0) != 1 || SSL_CTX_set_ciphersuites(ssl, CIPHER_SUITES) != 1) {
        return rf_error_set(err, -EINVAL, "OpenSSL has no TLS 1.3: %s", reason_of(take_error()));
    }
    if (!rf_tls_set_groups(ssl)) {
        return rf_error_set(err, -EINVAL, "OpenSSL lacks the groups " RF_TLS_GROUPS ": %s",
                            reason_of(take_error()));
    }
    return 0;
}

int rf_tls_context_new(const struct rf_tls_config *config, struct rf_tls_context **ret_context,
                       struct rf_error *err)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, create_bio_method);
    struct rf_tls_context *context = rf_alloc(sizeof(*context));
    ERR_clear_error();
    *context = (struct rf_tls_context){.ssl = SSL_CTX_new(TLS_server_method()),
                                       .validity = {INT64_MIN, INT64_MAX, INT64_MAX, INT64_MAX}};
    int code = context->ssl != nullptr
                   ? configure(context->ssl, err)
                   : rf_error_set(err, -EINVAL, "cannot set up TLS: %s", reason_of(take_error()));
    if (code < 0) {
        goto fail;
    }
    code = use_file(context, "-tls-cert", config->cert, use_chain, err);
    if (code < 0) {
        goto fail;
    }
    code = use_file(context, "-tls-key", config->key, use_key, err);
    if (code < 0) {
        goto fail;
    }
    *ret_context = context;
    return 0;

fail:
    rf_tls_context_free(context);
    return code;
}

struct rf_tls_context *rf_tls_context_share(const struct rf_tls_context *context)
{
    struct rf_tls_context *copy = rf_alloc(sizeof(*copy));
    *copy = *context;
    (void)SSL_CTX_up_ref(copy->ssl); /* an atomic increment, which cannot fail */
    return copy;
}

void rf_tls_context_free(struct rf_tls_context *context)
{
    if (context != nullptr) {
        SSL_CTX_free(context->ssl);
        free(context);
    }
}

struct rf_tls_validity rf_tls_context_validity(const struct rf_tls_context *context)
{
    return context->validity;
}

/* ---- a session ---- */

size_t rf_tls_records_size(struct rf_slice input)
{
    size_t size = 0;
    while (input.size - size >= SSL3_RT_HEADER_LENGTH) {
        const uint8_t *header = input.data + size;
        const size_t record_size = SSL3_RT_HEADER_LENGTH + ((size_t)header[3] << 8 | header[4]);
        if (header[1] != SSL3_VERSION_MAJOR || record_size > RF_TLS_RECORD_SIZE_MAX) {
            return input.size;
        }
        if (record_size > input.size - size) {
            break;
        }
        size += record_size;
    }
    return size;
}

bool rf_tls_begin(struct rf_tls_session *session, const struct rf_tls_context *context)
{
    session->ssl = SSL_new(context->ssl);
    BIO *bio = session->ssl != nullptr ? BIO_new(bio_method) : nullptr;
    if (bio == nullptr) {
        ERR_clear_error();
        return false;
    }
    BIO_set_data(bio, session);
    BIO_set_init(bio, 1);
    SSL_set_bio(session->ssl, bio, bio);
    SSL_set_accept_state(session->ssl);
    return true;
}

void rf_tls_fini(struct rf_tls_session *session)
{
    SSL_free(session->ssl);
    rf_buffer_put(session->pool, session->output);
}

bool rf_tls_awaits_hello(const struct rf_tls_session *session)
{
    uint8_t unused;
    return session->ssl == nullptr || SSL_get_finished(session->ssl, &unused, sizeof(unused)) == 0;
}

static const char *remedy_of(unsigned long error)
{
    switch (ERR_GET_LIB(error) == ERR_LIB_SSL ? ERR_GET_REASON(error) : 0) {
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_VERSION_TOO_LOW:
        return "; the client needs TLS 1.3";
    case SSL_R_NO_SUITABLE_KEY_SHARE:
    case SSL_R_NO_SHARED_GROUPS:
        return "; the client must offer one of the groups " RF_TLS_GROUPS;
    case SSL_R_NO_APPLICATION_PROTOCOL:
        return "; the client must offer h2, http/1.1 or no ALPN";
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
        return "; give the client the CA of this registry's certificate";
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
        return "; renew the certificate, or correct the client's clock";
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
        return "; check the client's CA, the name that it expects, and the certificate's dates";
    default:
        return "";
    }
}

/* The code for a call of OpenSSL that has returned `result`. */
static int fail(struct rf_tls_session *session, int result, struct rf_error *err)
{
    const int kind = SSL_get_error(session->ssl, result);
    if (kind == SSL_ERROR_WANT_READ) {
        return RF_EMORE;
    }
    const unsigned long error = take_error();
    if (kind == SSL_ERROR_ZERO_RETURN) {
        return rf_error_set(err, -ESHUTDOWN, "the client closed the connection");
    }
    if (session->is_out_of_buffers) {
        return rf_error_set(err, -ENOMEM, RF_LOW_BUFFERS_TEXT);
    }
    return rf_error_set(err, RF_EMALFORMED, "%s%s", reason_of(error), remedy_of(error));
}

int rf_tls_handshake(struct rf_tls_session *session, struct rf_error *err)
{
    const int result = SSL_do_handshake(session->ssl);
    const int code = result == 1 ? 0 : fail(session, result, err);
    return code == -ESHUTDOWN ? RF_EMALFORMED : code;
}

int rf_tls_read(struct rf_tls_session *session, uint8_t *out, size_t size, size_t *ret_size)
{
    *ret_size = 0;
    /* A read that finds nothing would cost as much as a small record. */
    while (session->records.size > 0 || SSL_pending(session->ssl) > 0) {
        size_t part;
        if (*ret_size == size) {
            return 0;
        }
        if (SSL_read_ex(session->ssl, out + *ret_size, size - *ret_size, &part) != 1) {
            return fail(session, 0, nullptr);
        }
        *ret_size += part;
    }
    return RF_EMORE;
}

bool rf_tls_write(struct rf_tls_session *session, struct rf_slice data, bool is_last)
{
    /* One allocation, with room for a last short record, a key update and close_notify. */
    const size_t size = data.size + (data.size / SSL3_RT_MAX_PLAIN_LENGTH + 4) * RECORD_OVERHEAD;
    size_t written;
    const bool is_written =
        rf_buffer_reserve(session->pool, &session->output, size) &&
        (data.size == 0 || SSL_write_ex(session->ssl, data.data, data.size, &written) == 1) &&
        (!is_last || SSL_shutdown(session->ssl) >= 0);
    if (!is_written) {
        ERR_clear_error();
    }
    return is_written;
}
