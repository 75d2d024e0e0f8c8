/* SPDX-License-Identifier: MIT
 *
 * ping.c - standalone pings, over UDP or TCP.
 */
#include "core/base/assert.h"
#include "gossip/swim/private.h"

struct rf_ping rf_swim_make_ping(const struct rf_swim *swim, uint32_t seq_no, struct rf_slice node)
{
    return (struct rf_ping){.seq_no = seq_no,
                            .node = node,
                            .source = swim->config.address,
                            .source_node = swim->self->link.name};
}

static uint64_t ping_by_tcp(struct rf_swim *swim, const struct rf_address *address,
                            const struct rf_ping *sent, uint64_t deadline_ns)
{
    uint8_t bytes[RF_SWIM_MESSAGE_SIZE_MAX];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    struct rf_message ping = {.type = RF_MESSAGE_PING, .ping = *sent};
    int size = rf_message_encode(&ping, &packer);
    RF_ASSERT(size > 0);
    struct rf_swim_exchange exchange = {
        .purpose = RF_EXCHANGE_PING, .address = *address, .deadline_ns = deadline_ns};
    uint64_t exchange_id = rf_swim_exchange_open(swim, &exchange);
    if (exchange_id == 0) {
        return 0;
    }
    struct rf_output output = {.type = RF_OUTPUT_EXCHANGE,
                               .address = *address,
                               .bytes = bytes,
                               .bytes_size = (size_t)size,
                               .exchange_id = exchange_id,
                               .expect = RF_EXPECT_ACK,
                               .deadline_ns = deadline_ns};
    (void)rf_output_put(swim->out, &output); /* if lost, the exchange times out */
    return exchange_id;
}

uint64_t rf_swim_ping_by_tcp(struct rf_swim *swim, const struct rf_address *address,
                             struct rf_slice name, uint32_t seq_no, uint64_t deadline_ns)
{
    const struct rf_ping ping = rf_swim_make_ping(swim, seq_no, name);
    return ping_by_tcp(swim, address, &ping, deadline_ns);
}

uint64_t rf_swim_ping_with_age(struct rf_swim *swim, const struct rf_address *address,
                               uint64_t age_ms, uint64_t deadline_ns)
{
    struct rf_ping ping = rf_swim_make_ping(swim, ++swim->seq_no, swim->self->link.name);
    ping.age_ms = age_ms;
    return ping_by_tcp(swim, address, &ping, deadline_ns);
}

void rf_swim_ping_direct(struct rf_swim *swim, const struct rf_address *address,
                         struct rf_slice name, uint32_t seq_no)
{
    struct rf_message ping = {.type = RF_MESSAGE_PING,
                              .ping = rf_swim_make_ping(swim, seq_no, name)};
    rf_swim_send_direct(swim, address, &ping);
}

void rf_swim_ping_indirect(struct rf_swim *swim, const struct rf_node *helper,
                           const struct rf_address *address, struct rf_slice name, uint32_t seq_no,
                           bool wants_nack)
{
    const struct rf_message message = {.type = RF_MESSAGE_INDIRECT_PING,
                                       .indirect_ping = {.seq_no = seq_no,
                                                         .target = *address,
                                                         .node = name,
                                                         .nack = wants_nack,
                                                         .source = swim->config.address,
                                                         .source_node = swim->self->link.name}};
    rf_swim_send(swim, rf_node_destination(helper), &message);
}
