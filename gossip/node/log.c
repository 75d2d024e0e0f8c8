/* SPDX-License-Identifier: MIT */
#include "gossip/node/node.h"

#include <stdarg.h>
#include <stdio.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/base/text.h"

/* Lines per minute. Member changes come in bursts; for the topics not listed one line is enough. */
static const uint32_t lines_max[RF_TOPICS_COUNT] = {
    [RF_TOPIC_MEMBER] = 200,  [RF_TOPIC_KEYS] = 60,      [RF_TOPIC_SUSPECT] = 10,
    [RF_TOPIC_REFUTE] = 10,   [RF_TOPIC_PUSH_PULL] = 10, [RF_TOPIC_PAUSED] = 10,
    [RF_TOPIC_CONFLICT] = 10, [RF_TOPIC_WILDCARD] = 10,
};

void rf_driver_log(struct rf_gossip *gossip, enum rf_driver_topic topic, enum rf_log_level level,
                   const char *format, ...)
{
    struct rf_log_limit *limit = &gossip->log_limits[topic];
    if (!rf_log_wants(&gossip->log, level) ||
        !rf_log_admit(limit, rf_clock_boot_ns(), MAX(lines_max[topic], 1), 60)) {
        return;
    }
    char line[512];
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof(line), format, args); /* truncation is acceptable */
    va_end(args);
    rf_log(&gossip->log, level, "%s%s", line, limit->suffix);
}

static const char *const change_names[] = {
    [RF_MEMBER_CHANGE_JOIN] = "joined",    [RF_MEMBER_CHANGE_STATUS] = "changed",
    [RF_MEMBER_CHANGE_UPDATE] = "updated", [RF_MEMBER_CHANGE_LEAVE] = "left",
    [RF_MEMBER_CHANGE_FAILED] = "failed",  [RF_MEMBER_CHANGE_REAP] = "reaped",
};

void rf_driver_log_member(struct rf_gossip *gossip, const struct rf_output *output)
{
    char name[RF_QUOTE_SIZE];
    char address[RF_ADDRESS_TEXT_SIZE];
    rf_driver_log(gossip, RF_TOPIC_MEMBER, RF_LOG_INFO, "node_%s name=%s address=%s status=%s",
                  change_names[output->change], rf_text_quote(output->name, name),
                  rf_address_format(&output->address, address),
                  rf_serf_status_name((enum rf_serf_status)output->status));
}

void rf_driver_log_notice(struct rf_gossip *gossip, const struct rf_output *output)
{
    char name[RF_QUOTE_SIZE];
    char address[RF_ADDRESS_TEXT_SIZE];
    rf_text_quote(output->name, name);
    rf_address_format(&output->address, address);
    const char *text = output->text == nullptr ? "" : output->text;
    switch (output->notice) {
    case RF_NOTICE_CONFLICT:
        rf_driver_log(
            gossip, RF_TOPIC_CONFLICT, RF_LOG_WARN,
            "name_conflict name=%s address=%s text=\"this name is also claimed from this address: "
            "either the node was restarted, or one of the two needs another name\"",
            name, address);
        break;
    case RF_NOTICE_OWN_CONFLICT:
        rf_driver_log(gossip, RF_TOPIC_OWN_CONFLICT, RF_LOG_WARN,
                      "own_name_conflict name=%s address=%s text=\"another node claims this node's "
                      "name: the nodes will vote\"",
                      name, address);
        break;
    case RF_NOTICE_NAME_KEPT:
        rf_driver_log(gossip, RF_TOPIC_MEMBER, RF_LOG_INFO,
                      "name_kept name=%s text=\"the name's previous address no longer responds, so "
                      "this node keeps the name\"",
                      name);
        break;
    case RF_NOTICE_MOVED:
        rf_driver_log(gossip, RF_TOPIC_MEMBER, RF_LOG_INFO,
                      "node_moved name=%s address=%s text=\"the node has a new address, and the "
                      "old one no longer responds\"",
                      name, address);
        break;
    case RF_NOTICE_WILDCARD:
        rf_driver_log(gossip, RF_TOPIC_WILDCARD, RF_LOG_WARN,
                      "address_is_wildcard name=%s address=%s text=\"this node advertises a "
                      "wildcard address, so its source address is used: set its "
                      "advertised address (serf agent -advertise)\"",
                      name, address);
        break;
    case RF_NOTICE_UDP_BROKEN:
        rf_driver_log(gossip, RF_TOPIC_UDP_BROKEN, RF_LOG_WARN,
                      "udp_broken name=%s address=%s text=\"this node responds over TCP but not "
                      "UDP: allow both protocols to that port in the firewall\"",
                      name, address);
        break;
    case RF_NOTICE_REFUTE:
        rf_driver_log(gossip, RF_TOPIC_REFUTE, RF_LOG_INFO,
                      "refuted name=%s text=\"this node was suspected or declared dead, and has "
                      "refuted that\"",
                      name);
        break;
    case RF_NOTICE_SUSPECT:
        rf_driver_log(gossip, RF_TOPIC_SUSPECT, RF_LOG_INFO,
                      "suspect name=%s address=%s text=\"the node did not respond to a probe, "
                      "and fails unless it refutes the suspicion\"",
                      name, address);
        break;
    case RF_NOTICE_DEAD: {
        char by[RF_QUOTE_SIZE];
        rf_driver_log(gossip, RF_TOPIC_MEMBER, RF_LOG_DEBUG, "node_dead name=%s by=%s", name,
                      rf_text_quote(text, by));
        break;
    }
    case RF_NOTICE_PUSH_PULL_FAIL:
        rf_driver_log(gossip, RF_TOPIC_PUSH_PULL, RF_LOG_INFO,
                      "push_pull_failed address=%s error=\"%s\"", address, text);
        break;
    case RF_NOTICE_ADDRESS_REUSED:
        rf_driver_log(gossip, RF_TOPIC_ADDRESS_REUSED, RF_LOG_WARN,
                      "address_reused address=%s text=\"%s, so it is not joined; if the former "
                      "node is gone for good, remove it with regfast force-leave\"",
                      address, text);
        break;
    case RF_NOTICE_PAUSED:
        rf_driver_log(gossip, RF_TOPIC_PAUSED, RF_LOG_WARN,
                      "paused text=\"%s: this process was suspended or starved of CPU, so failure "
                      "detection timeouts were extended\"",
                      text);
        break;
    case RF_NOTICE_LIMIT:
        rf_driver_log(gossip, RF_TOPIC_LIMIT, RF_LOG_WARN, "limit_reached text=\"%s\"", text);
        break;
    }
}
