/* SPDX-License-Identifier: MIT */
#include "client/c/connection/tls.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "core/encoding/address.h"
#include "core/security/openssl.h"
#include "core/security/secure_dir.h"
#include "core/security/tls_files.h"
#include "core/security/tls_groups.h"

constexpr int NAME_FLAGS =
    X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT;

struct rf_tls_client {
    SSL *ssl;
    BIO_METHOD *method; /* not shared, so that the library has no global state */
    int fd;
    int socket_code; /* the socket's error, or 0 */
    int first_byte;  /* from the peer; -1: none yet */
    bool has_failed;
    const char *other_name;
    char name[];
};

static int report_cleanup(struct rf_error *err)
{
    return rf_error_set(err, -ESHUTDOWN, "OpenSSL has been cleaned up; make this call before exit");
}

/* ---- the context ---- */

static int add_certificates(X509_STORE *store, struct rf_slice pem, struct rf_error *err)
{
    rf_certificates *list = rf_pem_certificates(pem, err);
    int code = list != nullptr ? 0 : -EINVAL;
    for (int i = 0; code == 0 && i < sk_X509_num(list); i++) {
        if (X509_STORE_add_cert(store, sk_X509_value(list, i)) != 1) {
            code = rf_error_set(err, -ENOMEM, "no memory for a certificate");
        }
    }
    sk_X509_pop_free(list, X509_free);
    return code;
}

int rf_tls_client_context_new(struct rf_slice pem, SSL_CTX **ret_context, struct rf_error *err)
{
    RF_HOLD_OPENSSL(has_openssl);
    if (!has_openssl) {
        return report_cleanup(err);
    }
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    int code = 0;
    if (context == nullptr || SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) != 1 ||
        !rf_tls_set_groups(context) ||
        (pem.data == nullptr && SSL_CTX_set_default_verify_paths(context) != 1)) {
        code = rf_error_set(err, -ENOMEM, "OpenSSL cannot set up TLS 1.3 with the groups %s",
                            RF_TLS_GROUPS);
    } else if (pem.data != nullptr) {
        code = add_certificates(SSL_CTX_get_cert_store(context), pem, err);
    }
    ERR_clear_error();
    if (code < 0) {
        SSL_CTX_free(context);
        return code;
    }
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nullptr);
    /* An intermediate CA in the file is trusted without its root. */
    (void)X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
    SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_read_ahead(context, 1); /* one system call for a record, not two */
    *ret_context = context;
    return 0;
}

SSL_CTX *rf_tls_client_context_retain(SSL_CTX *context)
{
    if (context != nullptr) {
        (void)SSL_CTX_up_ref(context); /* an atomic increment, which needs no global state */
    }
    return context;
}

void rf_tls_client_context_free(SSL_CTX *context)
{
    if (context == nullptr) {
        return;
    }
    RF_HOLD_OPENSSL(has_openssl);
    if (has_openssl) {
        SSL_CTX_free(context);
    }
}

/* ---- the socket: OpenSSL's own BIO would raise SIGPIPE ---- */

static int socket_write(BIO *bio, const char *data, int size)
{
    struct rf_tls_client *tls = BIO_get_data(bio);
    const ssize_t count = send(tls->fd, data, (size_t)size, MSG_NOSIGNAL | MSG_DONTWAIT);
    BIO_clear_retry_flags(bio);
    if (count < 0 && (errno == EAGAIN || errno == EINTR)) {
        BIO_set_retry_write(bio);
    } else if (count < 0) {
        tls->socket_code = -errno;
    }
    return (int)count;
}

static int socket_read(BIO *bio, char *data, int size)
{
    struct rf_tls_client *tls = BIO_get_data(bio);
    const ssize_t count = recv(tls->fd, data, (size_t)size, MSG_DONTWAIT);
    BIO_clear_retry_flags(bio);
    if (count < 0 && (errno == EAGAIN || errno == EINTR)) {
        BIO_set_retry_read(bio);
    } else if (count <= 0) {
        tls->socket_code = count == 0 ? -ECONNRESET : -errno;
    } else if (tls->first_byte < 0) {
        tls->first_byte = (uint8_t)data[0];
    }
    return (int)count;
}

static long socket_control(BIO *bio, int command, long number, void *pointer)
{
    (void)bio, (void)number, (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

static bool attach_socket(struct rf_tls_client *tls)
{
    tls->method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "regfast socket");
    if (tls->method == nullptr) {
        return false;
    }
    (void)BIO_meth_set_write(tls->method, socket_write); /* these three cannot fail */
    (void)BIO_meth_set_read(tls->method, socket_read);
    (void)BIO_meth_set_ctrl(tls->method, socket_control);
    BIO *bio = BIO_new(tls->method);
    if (bio != nullptr) {
        BIO_set_data(bio, tls);
        BIO_set_init(bio, 1);
        SSL_set_bio(tls->ssl, bio, bio);
    }
    return bio != nullptr;
}

/* ---- a connection ---- */

/* With a leading dot, OpenSSL would accept every name in that domain. */
static bool has_name(X509 *certificate, const char *name)
{
    if (rf_host_is_ip(name)) {
        return X509_check_ip_asc(certificate, name, 0) == 1;
    }
    return name[0] != '.' && X509_check_host(certificate, name, 0, NAME_FLAGS, nullptr) == 1;
}

bool rf_tls_client_has_name(const struct rf_tls_client *tls, const char *name)
{
    X509 *certificate = SSL_get0_peer_certificate(tls->ssl);
    return certificate != nullptr && has_name(certificate, name);
}

/* Given a host name and an IP address, OpenSSL itself would require both. */
static int accept_other_name(int is_valid, X509_STORE_CTX *store)
{
    const SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    const struct rf_tls_client *tls = BIO_get_data(SSL_get_rbio(ssl));
    if (X509_STORE_CTX_get_error(store) == X509_V_ERR_HOSTNAME_MISMATCH &&
        tls->other_name != nullptr && has_name(X509_STORE_CTX_get0_cert(store), tls->other_name)) {
        X509_STORE_CTX_set_error(store, X509_V_OK);
        return 1;
    }
    return is_valid;
}

/* RFC 6066 allows no IP address as the server name. */
static bool expect_name(struct rf_tls_client *tls)
{
    X509_VERIFY_PARAM *parameters = SSL_get0_param(tls->ssl);
    X509_VERIFY_PARAM_set_hostflags(parameters, NAME_FLAGS);
    SSL_set_verify(tls->ssl, SSL_VERIFY_PEER, accept_other_name);
    return X509_VERIFY_PARAM_set1_ip_asc(parameters, tls->name) == 1 ||
           (X509_VERIFY_PARAM_set1_host(parameters, tls->name, 0) == 1 &&
            SSL_set_tlsext_host_name(tls->ssl, tls->name) == 1);
}

int rf_tls_client_new(SSL_CTX *context, const char *name, const char *other_name, int fd,
                      struct rf_tls_client **ret_tls, struct rf_error *err)
{
    RF_HOLD_OPENSSL(has_openssl);
    if (!has_openssl) {
        return report_cleanup(err);
    }
    RF_ASSERT(name[0] != '\0'); /* OpenSSL would accept any name */
    struct rf_tls_client *tls = calloc(1, sizeof(*tls) + strlen(name) + 1);
    if (tls != nullptr) {
        strcpy(tls->name, name);
        tls->other_name = other_name;
        tls->fd = fd;
        tls->first_byte = -1;
        tls->ssl = SSL_new(context);
    }
    if (tls == nullptr || tls->ssl == nullptr || !attach_socket(tls) || !expect_name(tls)) {
        rf_tls_client_free(tls);
        ERR_clear_error();
        return rf_error_set(err, -ENOMEM, "no memory for a TLS connection");
    }
    *ret_tls = tls;
    return 0;
}

void rf_tls_client_shutdown(struct rf_tls_client *tls)
{
    RF_HOLD_OPENSSL(has_openssl);
    if (has_openssl && !tls->has_failed && SSL_is_init_finished(tls->ssl)) {
        (void)SSL_shutdown(tls->ssl); /* best effort */
        ERR_clear_error();
    }
}

void rf_tls_client_free(struct rf_tls_client *tls)
{
    if (tls == nullptr) {
        return;
    }
    RF_HOLD_OPENSSL(has_openssl);
    if (has_openssl) {
        SSL_free(tls->ssl);
        BIO_meth_free(tls->method);
    }
    free(tls);
}

static int explain_certificate(const struct rf_tls_client *tls, long result, struct rf_error *err)
{
    switch (result) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        return rf_error_set(err, RF_ETLS,
                            "the registry's certificate or its CA has expired; run regfast secure "
                            "renew and distribute cert.pem, or correct this host's clock");
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return rf_error_set(err, RF_ETLS,
                            "the registry's certificate is not valid yet; correct the clock of "
                            "this host, or of the one that issued it");
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
        return rf_error_set(err, RF_ETLS,
                            "the registry's " RF_TLS_WRONG_NAME
                            " %s%s%s; set the server name (REGFAST_SERVER_NAME) to one that it has",
                            RF_QUOTED(tls->name), tls->other_name != nullptr ? " or " : "",
                            tls->other_name != nullptr ? RF_QUOTED(tls->other_name) : "");
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
        return rf_error_set(err, RF_ETLS,
                            "the registry's certificate is from an unknown CA; set the CA file "
                            "(REGFAST_CA) to the ca.pem of this cluster");
    default:
        return rf_error_set(err, RF_ETLS,
                            "the registry's certificate is invalid: %s; replace it, for example "
                            "with regfast secure renew",
                            X509_verify_cert_error_string(result));
    }
}

static int explain_handshake(const struct rf_tls_client *tls, struct rf_error *err)
{
    const long result = SSL_get_verify_result(tls->ssl);
    if (result != X509_V_OK) {
        return explain_certificate(tls, result, err);
    }
    if (tls->first_byte >= 0 && tls->first_byte != SSL3_RT_HANDSHAKE &&
        tls->first_byte != SSL3_RT_ALERT) {
        return rf_error_set(err, RF_ETLS,
                            "the peer does not speak TLS; start the registry with -secure-dir, use "
                            "its client port (9800 by default), or "
                            "give this client no CA file (REGFAST_CA)");
    }
    if (tls->socket_code < 0) {
        return rf_error_set(err, -ECONNRESET,
                            "connection lost in the TLS handshake; check that this is the client "
                            "port (9800 by default) of a registry with TLS, and that it is not at "
                            "its connection limit");
    }
    const char *reason = ERR_reason_error_string(ERR_peek_error());
    return rf_error_set(err, RF_ETLS,
                        "the TLS handshake failed: %s; the registry needs a certificate, TLS 1.3 "
                        "and one of the groups " RF_TLS_GROUPS,
                        reason != nullptr ? reason : "unknown error");
}

int rf_tls_client_handshake(struct rf_tls_client *tls, bool *ret_wants_to_send,
                            struct rf_error *err)
{
    RF_HOLD_OPENSSL(has_openssl);
    if (!has_openssl) {
        return report_cleanup(err);
    }
    ERR_clear_error(); /* SSL_get_error reads the thread's queue */
    const int kind = SSL_get_error(tls->ssl, SSL_connect(tls->ssl));
    *ret_wants_to_send = kind == SSL_ERROR_WANT_WRITE;
    if (kind == SSL_ERROR_NONE || kind == SSL_ERROR_WANT_READ || kind == SSL_ERROR_WANT_WRITE) {
        return kind == SSL_ERROR_NONE;
    }
    tls->has_failed = true;
    const int code = explain_handshake(tls, err);
    ERR_clear_error();
    return code;
}

/* Converts the result of a transfer. `blocked` is OpenSSL's error if the socket would block. */
static ssize_t transferred(struct rf_tls_client *tls, int result, size_t count, int blocked)
{
    if (result == 1) {
        return (ssize_t)count;
    }
    const int kind = SSL_get_error(tls->ssl, result);
    if (kind == blocked) {
        return 0;
    }
    tls->has_failed = true;
    ERR_clear_error();
    if (tls->socket_code < 0) {
        return tls->socket_code;
    }
    return kind == SSL_ERROR_ZERO_RETURN ? -ECONNRESET : -EPROTO;
}

ssize_t rf_tls_client_receive(struct rf_tls_client *tls, uint8_t *data, size_t size)
{
    RF_HOLD_OPENSSL(has_openssl);
    if (!has_openssl) {
        return -ESHUTDOWN;
    }
    size_t count = 0;
    ERR_clear_error();
    const int result = SSL_read_ex(tls->ssl, data, size, &count);
    return transferred(tls, result, count, SSL_ERROR_WANT_READ);
}

ssize_t rf_tls_client_send(struct rf_tls_client *tls, const uint8_t *data, size_t size)
{
    RF_HOLD_OPENSSL(has_openssl);
    if (!has_openssl) {
        return -ESHUTDOWN;
    }
    size_t count = 0;
    ERR_clear_error();
    const int result = SSL_write_ex(tls->ssl, data, size, &count);
    return transferred(tls, result, count, SSL_ERROR_WANT_WRITE);
}

bool rf_tls_client_has_input(const struct rf_tls_client *tls)
{
    RF_HOLD_OPENSSL(has_openssl);
    return has_openssl && SSL_has_pending(tls->ssl) == 1;
}
