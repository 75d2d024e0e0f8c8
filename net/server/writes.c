/* SPDX-License-Identifier: MIT
 *
 * A registry that was paused finds requests whose clients gave up long ago, and may since have
 * written something newer elsewhere. So a write is submitted only after the input behind it has
 * been processed, which may cancel it, and only if the kernel has seen no FIN or RST.
 */
#include "net/server/writes.h"

#include <errno.h>

#include "net/server/lifecycle.h"
#include "net/transport/tcp.h"

/* Whether the protocol has seen the socket's bytes up to the offset `end`. With TLS, all overhead
 * counts as unseen while the connection is blocked, so the answer may be late but never early. */
static bool has_processed(const struct rf_connection *connection, uint32_t end)
{
    size_t unseen_size = 0;
    if (connection->phase == RF_CONNECTION_BLOCKED) {
        unseen_size = rf_buffer_used(connection->input) +
                      (connection->tls != nullptr ? connection->tls->overhead_size : 0);
    }
    return (int32_t)(connection->received_bytes - (uint32_t)unseen_size - end) >= 0;
}

/* Returns 0 to submit the write, RF_EMORE to leave it staged, or -ECANCELED to drop it. */
static int check(struct rf_pending_write *pending)
{
    struct rf_write_origin *origin = &pending->origin;
    const struct rf_connection *connection =
        RF_CONTAINER(origin->client_state, struct rf_connection, peer.client_state);
    if (origin->has_input_end && !has_processed(connection, origin->input_end)) {
        return RF_EMORE;
    }
    struct rf_tcp_bytes tcp;
    if (!pending->is_lease || !rf_tcp_bytes(connection->socket.fd, &tcp)) {
        return 0;
    }
    if (!tcp.is_established || connection->is_peer_done ||
        (origin->timeout_ms != 0 && tcp.idle_ms > origin->timeout_ms)) {
        return -ECANCELED;
    }
    if (!origin->has_input_end && !has_processed(connection, tcp.received)) {
        origin->has_input_end = true;
        origin->input_end = tcp.received;
        return RF_EMORE;
    }
    return 0;
}

void rf_worker_submit_writes(struct rf_worker *worker)
{
    struct rf_list_link *next = worker->writes.staged.first;
    while (next != nullptr) {
        struct rf_pending_write *pending = RF_CONTAINER(next, struct rf_pending_write, link);
        next = next->next;
        const int code = check(pending);
        if (code == 0) {
            rf_writes_submit(&worker->writes, pending);
        } else if (code != RF_EMORE) {
            rf_writes_drop(&worker->writes, pending);
            rf_connection_wake(worker, pending->origin.client_state);
        }
    }
}
