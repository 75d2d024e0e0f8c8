/* SPDX-License-Identifier: MIT */
#include "core/value/source.h"

#define KIND(value, name, server, precedence, has_fencing_tokens) \
    [value] = {(server), #name ".log", (precedence), (has_fencing_tokens)},
const struct rf_source_kind rf_source_kinds[RF_MEMBER_SOURCES_COUNT] = {RF_EXTERNAL_SOURCES(KIND)};

#define NAME(value, name, ...) [value] = #name,
const char *const rf_member_source_names[] = {"gossip", "lease", RF_EXTERNAL_SOURCES(NAME)};

const char *rf_member_source_name(unsigned source)
{
    return source < RF_MEMBER_SOURCES_COUNT ? rf_member_source_names[source] : "unknown";
}
