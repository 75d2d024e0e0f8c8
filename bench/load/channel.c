/* SPDX-License-Identifier: MIT */
#include "bench/load/channel.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "core/os/file.h"
#include "core/wire/wire.h"

constexpr int RECEIVE_SIZE = 16 * 1024;

int rf_bench_resolve(const char *server, struct rf_address *ret_address, struct rf_error *err)
{
    struct rf_host_port host_port;
    int code = rf_host_port_parse(server, 0, &host_port, err);
    if (code == 0) {
        code = rf_host_port_resolve(&host_port, ret_address, 1, err);
    }
    return code < 0 ? code : 0;
}

int rf_bench_connect(const char *server, struct rf_error *err)
{
    struct rf_address address;
    struct sockaddr_storage sockaddr;
    int code = rf_bench_resolve(server, &address, err);
    if (code < 0) {
        return code;
    }
    socklen_t size = rf_address_to_sockaddr(&address, &sockaddr);
    int fd = socket(sockaddr.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return rf_error_set(err, -errno, "socket: %s", rf_strerror(-errno));
    }
    const int on = 1;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)); /* cannot fail on TCP */
    if (connect(fd, (const struct sockaddr *)&sockaddr, size) < 0) {
        code = rf_error_set(err, -errno, "%s: %s", server, rf_strerror(-errno));
        (void)close(fd); /* was never connected */
        return code;
    }
    return fd;
}

/* ---- records ---- */

static int fail_tls(const struct rf_bench_channel *channel, struct rf_error *err)
{
    const char *reason = ERR_reason_error_string(ERR_get_error());
    ERR_clear_error();
    const long result = SSL_get_verify_result(channel->ssl);
    if (result != X509_V_OK) {
        return rf_error_set(err, -EIO, "the server's certificate is refused: %s; check -ca",
                            X509_verify_cert_error_string(result));
    }
    return reason != nullptr ? rf_error_set(err, -EIO, "TLS: %s", reason)
                             : rf_error_set(err, -EIO, "closed by the server");
}

/* The records that OpenSSL has written. Absent: out of memory, or there never were any. */
static struct rf_slice take_output(struct rf_bench_channel *channel)
{
    BIO *bio = SSL_get_wbio(channel->ssl);
    size_t size = BIO_ctrl_pending(bio);
    if (size > channel->output_max) {
        free(channel->output);
        channel->output = malloc(size);
        channel->output_max = channel->output != nullptr ? size : 0;
    }
    if (channel->output == nullptr || BIO_read_ex(bio, channel->output, size, &size) != 1) {
        size = 0;
    }
    return rf_slice(channel->output, size);
}

struct rf_slice rf_bench_channel_encrypt(struct rf_bench_channel *channel, struct rf_slice data)
{
    size_t written;
    if (channel->ssl == nullptr) {
        return data;
    }
    return SSL_write_ex(channel->ssl, data.data, data.size, &written) == 1 ? take_output(channel)
                                                                           : (struct rf_slice){};
}

ssize_t rf_bench_channel_decrypt(struct rf_bench_channel *channel, struct rf_slice records,
                                 uint8_t *out, size_t size, struct rf_error *err)
{
    BIO *input = SSL_get_rbio(channel->ssl);
    if (records.size > 0 && BIO_write(input, records.data, (int)records.size) <= 0) {
        return fail_tls(channel, err);
    }
    if (BIO_ctrl_pending(input) == 0 && SSL_pending(channel->ssl) == 0) {
        return 0;
    }
    if (SSL_read_ex(channel->ssl, out, size, &size) == 1) {
        return (ssize_t)size;
    }
    return SSL_get_error(channel->ssl, 0) == SSL_ERROR_WANT_READ ? 0 : fail_tls(channel, err);
}

/* ---- blocking calls ---- */

static int send_bytes(int fd, struct rf_slice data, struct rf_error *err)
{
    if (data.size > 0 && send(fd, data.data, data.size, MSG_NOSIGNAL) != (ssize_t)data.size) {
        return rf_error_set(err, -EIO, "the server has closed the connection");
    }
    return 0;
}

static ssize_t receive_bytes(int fd, uint8_t *out, size_t size, struct rf_error *err)
{
    const ssize_t got = recv(fd, out, size, 0);
    return got > 0 ? got
                   : rf_error_set(err, -EIO, "closed, or no answer in %d s",
                                  RF_BENCH_CHANNEL_TIMEOUT_S);
}

int rf_bench_channel_send(struct rf_bench_channel *channel, struct rf_slice data,
                          struct rf_error *err)
{
    const struct rf_slice bytes = rf_bench_channel_encrypt(channel, data);
    return bytes.data != nullptr ? send_bytes(channel->fd, bytes, err) : fail_tls(channel, err);
}

ssize_t rf_bench_channel_receive(struct rf_bench_channel *channel, uint8_t *out, size_t size,
                                 struct rf_error *err)
{
    if (channel->ssl == nullptr) {
        return receive_bytes(channel->fd, out, size, err);
    }
    uint8_t records[RECEIVE_SIZE];
    ssize_t got = 0;
    while ((got = rf_bench_channel_decrypt(channel, rf_slice(records, (size_t)got), out, size,
                                           err)) == 0 &&
           (got = receive_bytes(channel->fd, records, sizeof(records), err)) > 0) {
    }
    return got;
}

ssize_t rf_bench_channel_call(struct rf_bench_channel *channel, struct rf_slice request,
                              uint8_t *out, size_t size, struct rf_error *err)
{
    const int code = rf_bench_channel_send(channel, request, err);
    if (code < 0) {
        return code;
    }
    struct rf_wire_header header = {};
    for (size_t used = 0; used < RF_WIRE_HEADER_SIZE + (size_t)header.payload_size;) {
        const ssize_t got = used < size
                                ? rf_bench_channel_receive(channel, out + used, size - used, err)
                                : rf_error_set(err, -EIO, "a reply has more than %zu bytes", size);
        if (got < 0) {
            return got;
        }
        used += (size_t)got;
        header = used >= RF_WIRE_HEADER_SIZE ? rf_wire_header_load(out) : header;
    }
    if (header.status != RF_WIRE_OK) {
        return rf_error_set(err, -EIO, "%.*s", (int)header.payload_size,
                            (const char *)out + RF_WIRE_HEADER_SIZE);
    }
    return header.payload_size;
}

/* ---- opening ---- */

static bool create_session(struct rf_bench_channel *channel, const char *server,
                           enum rf_bench_protocol protocol,
                           const struct rf_credentials *credentials)
{
    SSL *ssl = channel->ssl = SSL_new(credentials->tls);
    if (ssl == nullptr) {
        return false;
    }
    SSL_set_bio(ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    if (SSL_get_rbio(ssl) == nullptr || SSL_get_wbio(ssl) == nullptr) {
        return false;
    }
    SSL_set_connect_state(ssl);
    SSL_clear_mode(ssl, SSL_MODE_ENABLE_PARTIAL_WRITE);
    SSL_set_read_ahead(ssl, 0); /* SSL_pending would miss that input */
    struct rf_host_port parsed = {};
    const char *name = credentials->server_name;
    if (name[0] == '\0' && rf_host_port_parse(server, 0, &parsed, nullptr) == 0) {
        name = parsed.host;
    }
    const char *alpn = rf_bench_is_grpc(protocol) ? "\x02h2" : "\x08http/1.1";
    X509_VERIFY_PARAM *expected = SSL_get0_param(ssl);
    return (rf_host_is_ip(name) ? X509_VERIFY_PARAM_set1_ip_asc(expected, name)
                                : X509_VERIFY_PARAM_set1_host(expected, name, 0)) == 1 &&
           (protocol == RF_BENCH_REGISTRY ||
            SSL_set_alpn_protos(ssl, (const uint8_t *)alpn, (unsigned)strlen(alpn)) == 0);
}

static int shake_hands(struct rf_bench_channel *channel, struct rf_error *err)
{
    for (;;) {
        const int result = SSL_do_handshake(channel->ssl);
        if (result != 1 && SSL_get_error(channel->ssl, result) != SSL_ERROR_WANT_READ) {
            return fail_tls(channel, err);
        }
        const int code = send_bytes(channel->fd, take_output(channel), err);
        if (code < 0 || result == 1) {
            return code;
        }
        uint8_t records[RECEIVE_SIZE];
        const ssize_t got = receive_bytes(channel->fd, records, sizeof(records), err);
        if (got < 0) {
            return (int)got;
        }
        if (BIO_write(SSL_get_rbio(channel->ssl), records, (int)got) <= 0) {
            return fail_tls(channel, err);
        }
    }
}

static int greet(struct rf_bench_channel *channel, const char *token, struct rf_error *err)
{
    const int code =
        rf_bench_channel_send(channel, rf_slice(rf_wire_preface, RF_WIRE_PREFACE_SIZE), err);
    if (code < 0 || token[0] == '\0') {
        return code;
    }
    uint8_t frame[RF_WIRE_HEADER_SIZE + RF_TOKEN_SIZE_MAX];
    const size_t size = rf_wire_frame_encode(frame, sizeof(frame), RF_WIRE_AUTH, RF_WIRE_OK, 0,
                                             rf_slice_text(token));
    const ssize_t got =
        rf_bench_channel_call(channel, rf_slice(frame, size), frame, sizeof(frame), err);
    return got < 0 ? (int)got : 0;
}

static bool is_on_loopback(int fd)
{
    struct rf_address address = {};
    struct sockaddr_storage peer;
    socklen_t size = sizeof(peer);
    if (getpeername(fd, (struct sockaddr *)&peer, &size) == 0) {
        rf_address_from_sockaddr((const struct sockaddr *)&peer, &address);
    }
    return rf_address_is_loopback(&address);
}

static int begin(struct rf_bench_channel *channel, const char *server,
                 enum rf_bench_protocol protocol, const struct rf_credentials *credentials,
                 struct rf_error *err)
{
    const struct timeval limit = {.tv_sec = RF_BENCH_CHANNEL_TIMEOUT_S};
    (void)setsockopt(channel->fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit)); /* cannot fail */
    const char *token = credentials != nullptr ? credentials->token : "";
    int code = 0;
    if (credentials != nullptr && credentials->tls != nullptr) {
        code = create_session(channel, server, protocol, credentials)
                   ? shake_hands(channel, err)
                   : rf_error_set(err, -ENOMEM, "TLS: out of memory");
    } else if (token[0] != '\0' && !is_on_loopback(channel->fd)) {
        code = rf_error_set(err, RF_EAUTH, "a token needs TLS beyond loopback; add -ca");
    }
    if (code != 0 || protocol != RF_BENCH_REGISTRY) {
        return code;
    }
    return greet(channel, token, err);
}

int rf_bench_channel_open(const char *server, enum rf_bench_protocol protocol,
                          const struct rf_credentials *credentials,
                          struct rf_bench_channel *ret_channel, struct rf_error *err)
{
    const int fd = rf_bench_connect(server, err);
    if (fd < 0) {
        return fd;
    }
    *ret_channel = (struct rf_bench_channel){.fd = fd};
    const int code = begin(ret_channel, server, protocol, credentials, err);
    if (code < 0) {
        rf_bench_channel_close(ret_channel);
        return rf_error_prefix(err, code, "%s", server);
    }
    return 0;
}

void rf_bench_channel_close(struct rf_bench_channel *channel)
{
    rf_close(&channel->fd);
    SSL_free(channel->ssl);
    free(channel->output);
    *channel = (struct rf_bench_channel){.fd = -1};
}

void rf_bench_channel_describe(const struct rf_bench_channel *channel,
                               char text[RF_BENCH_TLS_TEXT_SIZE])
{
    text[0] = '\0';
    if (channel->ssl != nullptr) {
        const char *group =
            SSL_group_to_name(channel->ssl, (int)SSL_get_negotiated_group(channel->ssl));
        snprintf(text, RF_BENCH_TLS_TEXT_SIZE, "%s %s", group != nullptr ? group : "unknown",
                 SSL_get_cipher_name(channel->ssl));
    }
}
