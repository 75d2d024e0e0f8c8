/* SPDX-License-Identifier: MIT
 *
 * gossip_port.c - sends a memberlist ping over TCP and inspects the first bytes of the reply. A
 * cluster with a label does not reply.
 */
#include "tools/regfast/print/gossip_port.h"

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/os/connect.h"

constexpr int CONNECT_MS = 100;
constexpr int ANSWER_MS = 200;
/* Message types, as numbered in hashicorp/memberlist net.go. */
constexpr int MESSAGE_ACK = 2;
constexpr int MESSAGE_COMPRESSED = 9;
constexpr int MESSAGE_ENCRYPTED = 10; /* followed by a 4-byte length whose first byte is 0 */

/* A ping (type 0) for any node name: {"SeqNo": 1, "Node": ""} in MessagePack. */
static const char ping[] = "\x00\x82\xa5SeqNo\x01\xa4Node\xa0";

static bool speaks_gossip(int fd)
{
    unsigned char answer[2] = {};
    struct pollfd pollfd = {.fd = fd, .events = POLLIN};
    if (send(fd, ping, sizeof(ping) - 1, MSG_NOSIGNAL) < 0 || poll(&pollfd, 1, ANSWER_MS) != 1 ||
        recv(fd, answer, sizeof(answer), 0) != (ssize_t)sizeof(answer)) {
        return false;
    }
    return answer[0] == MESSAGE_ACK || answer[0] == MESSAGE_COMPRESSED ||
           (answer[0] == MESSAGE_ENCRYPTED && answer[1] == 0);
}

enum cli_listener rf_cli_find_listener(const struct rf_host_port *host_port)
{
    struct rf_address address;
    if (rf_host_port_resolve(host_port, &address, 1, nullptr) < 0) {
        return CLI_LISTENER_UNKNOWN;
    }
    const int fd = rf_connect_start(&address, nullptr);
    int code = fd;
    bool is_gossip = false;
    if (fd >= 0) {
        (void)poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, CONNECT_MS);
        code = rf_connect_result(fd);
        is_gossip = code == 0 && speaks_gossip(fd);
        (void)close(fd);
    }
    if (code == -ECONNREFUSED) {
        return CLI_LISTENER_NONE;
    }
    return is_gossip ? CLI_LISTENER_GOSSIP : CLI_LISTENER_UNKNOWN;
}
