/* SPDX-License-Identifier: MIT
 *
 * sync.c - copies lease tables and marks between registries (peer.proto).
 *
 * Each registry process writes one lease table, its "local" table, and numbers the changes with
 * versions. A peer gets a table directly from that registry, or "relayed" by a third registry. A
 * "status" message lists the table versions that its sender has. A "snapshot" is a complete copy of
 * a table, for a peer that is too far behind for single changes. leases.h has the details.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/search.h"
#include "core/base/text.h"
#include "core/lease/codec.h"
#include "core/lease/field.h"
#include "core/lease/marks.h"
#include "core/lease/private.h"
#include "core/lease/request.h"

constexpr int BATCH_RECORDS_MAX = 256;
/* No more records are added to a message once its records take this many bytes. The last record
 * may exceed the limit by a few KiB. */
constexpr int BATCH_SIZE = RF_LEASES_MESSAGE_SIZE_MAX / 2;
/* This many marks fit in one message, because each takes less than 2 KiB. */
constexpr int BATCH_MARKS_MAX = 64;
/* A peer sends each tombstone or ended record with the time until it is purged. That time is
 * capped at this value, which is more than a correct peer ever sends (rf_lease_tombstone_s). */
constexpr int REMAINING_MS_MAX = 3 * RF_LEASE_TTL_S_MAX * 1000;

int rf_leases_open(struct rf_leases *leases, const char *name, uint64_t run, struct rf_error *err)
{
    if (!rf_lease_is_name(name) || run == 0 || run == leases->own->run ||
        strcmp(name, leases->own->name) == 0) {
        return rf_error_set(err, -EINVAL, "the peer's id %s is invalid or is this registry's own",
                            RF_QUOTED(name));
    }
    int stream = 0;
    while (stream < RF_LEASES_STREAMS_MAX && leases->streams[stream].table != nullptr) {
        stream++;
    }
    if (stream == RF_LEASES_STREAMS_MAX) {
        return rf_error_set(err, RF_ELIMIT, "the limit of %d peer streams is reached", stream);
    }
    struct rf_lease_table *table = rf_lease_table_get(leases, run);
    if (table == nullptr) {
        return rf_error_set(err, -ENOMEM, "out of memory for a peer's table");
    }
    snprintf(table->name, sizeof(table->name), "%s", name);
    if (table->streams_count++ == 0) {
        table->agreed_ns = leases->time.now_ns;
    }
    for (size_t i = 0; i < leases->tables_count; i++) {
        leases->tables[i]->cursors[stream] = (struct rf_lease_cursor){};
    }
    leases->streams[stream] = (struct rf_lease_stream){
        .table = table, .received_ns = leases->time.now_ns, .wants_status = true};
    /* rf_lease_table_get may have dropped another table to make room, so recompute the state of
     * that table's members. */
    rf_lease_merge(leases);
    return stream;
}

void rf_leases_close(struct rf_leases *leases, int stream)
{
    leases->streams[stream].table->streams_count--;
    leases->streams[stream].table = nullptr;
    rf_lease_update(leases);
}

bool rf_leases_is_timed_out(const struct rf_leases *leases, int stream)
{
    return leases->time.now_ns - leases->streams[stream].received_ns >= RF_LEASES_SILENCE_NS;
}

/* ---- sending ---- */

static uint64_t own_heartbeat(const struct rf_leases *leases)
{
    return leases->time.now_ns / RF_MS + 1; /* adds 1 because 0 means "no heartbeat" */
}

static bool has_changes(const struct rf_leases *leases, int stream,
                        const struct rf_lease_table *table)
{
    const struct rf_lease_cursor *cursor = &table->cursors[stream];
    if (table == leases->own) {
        return cursor->version < table->version || cursor->heartbeat == 0 ||
               cursor->heartbeat + RF_LEASES_HEARTBEAT_MS <= own_heartbeat(leases);
    }
    return table != leases->streams[stream].table && table->is_complete && !cursor->is_direct &&
           (cursor->version < table->version ||
            (cursor->version == table->version && cursor->heartbeat < table->heartbeat));
}

/* Returns the next table with changes to send, or NULL. The local table comes first, so that
 * relaying a large table does not delay this registry's own heartbeats and writes. */
static struct rf_lease_table *next_table(const struct rf_leases *leases, int stream)
{
    if (!leases->streams[stream].has_status) {
        return nullptr;
    }
    if (has_changes(leases, stream, leases->own)) {
        return leases->own;
    }
    for (size_t i = 0; i < leases->tables_count; i++) {
        if (has_changes(leases, stream, leases->tables[i])) {
            return leases->tables[i];
        }
    }
    return nullptr;
}

/* The index of the first entry of the log after `version`. */
static size_t log_position(const struct rf_lease_table *table, uint64_t version)
{
    size_t low = 0;
    RF_LOWER_BOUND(low, table->log_count, i, table->log[i].version <= version);
    return low;
}

static RfPeer__Record encode_fields(const struct rf_lease_record *record)
{
    const struct rf_lease_value *value = &record->value;
    if (value->kind == RF_RECORD_LEASE) {
        RfPeer__Record message = rf_lease_fields_encode(value->lease);
        message.sequence = value->sequence;
        return message;
    }
    RfPeer__Record message = RF_PEER__RECORD__INIT;
    message.group = record->member->group->name;
    message.id = record->member->id;
    if (value->kind == RF_RECORD_CHECK) {
        const struct rf_lease_check_result *result = &value->check->result;
        message.instance = value->check->instance;
        message.addr = rf_to_field(value->check->addr);
        message.output = rf_to_field(result->output);
        message.failure = result->is_timeout ? RF_FAILURE_TIMEOUT : RF_FAILURE_ERROR;
        message.failures = value->is_ended ? RF_LEASE_CHECK_PASSES : result->state;
        message.has_passed = result->has_passed;
        return message;
    }
    message.instance = value->tombstone->instance;
    message.sequence = value->tombstone->sequence;
    message.addr = rf_to_field(value->tombstone->addr);
    message.token_name = rf_to_field(value->tombstone->token);
    message.is_host_silent = value->tombstone->is_host_silent;
    return message;
}

static RfPeer__Record encode_record(const struct rf_leases *leases,
                                    const struct rf_lease_record *record)
{
    const struct rf_lease_value *value = &record->value;
    RfPeer__Record message = encode_fields(record);
    message.kind = value->kind;
    message.version = rf_lease_version_of(record);
    message.stamp = value->stamp;
    message.is_ended = value->is_ended;
    message.known_instance = value->known_instance;
    message.is_late = value->is_late;
    if (value->is_ended || rf_lease_is_tombstone(value)) {
        message.reason = value->reason;
        message.since_ms = value->departed_ms;
        const uint64_t now_ns = rf_earlier(leases->time.now_ns, record->deadline_ns);
        message.remaining_ms = (uint32_t)((record->deadline_ns - now_ns) / RF_MS + 1);
    }
    return message;
}

static size_t send_changes(struct rf_leases *leases, int stream, struct rf_lease_table *table,
                           uint8_t *out)
{
    struct rf_lease_cursor *cursor = &table->cursors[stream];
    if (table->purged_version > cursor->version &&
        table->purged_version > cursor->snapshot_version) {
        cursor->version = 0;
        cursor->snapshot_version = table->version;
    }
    RfPeer__Record records[BATCH_RECORDS_MAX];
    RfPeer__Record *pointers[BATCH_RECORDS_MAX];
    RfPeer__Changes changes = RF_PEER__CHANGES__INIT;
    changes.run = table->run;
    changes.name = table->name;
    changes.from = cursor->version;
    changes.to = changes.latest = table->version;
    changes.floor = table->purged_version;
    changes.heartbeat = table == leases->own ? own_heartbeat(leases) : table->heartbeat;
    changes.age_ms = (uint32_t)rf_earlier(
        (uint64_t)((int64_t)leases->time.now_ns - table->heartbeat_ns) / RF_MS, UINT32_MAX);
    changes.has_left = table->has_left;
    changes.records = pointers;
    size_t size = 0;
    for (size_t i = log_position(table, cursor->version); i < table->log_count; i++) {
        if (table->log[i].record == nullptr) {
            continue;
        }
        if (changes.n_records == BATCH_RECORDS_MAX || size >= BATCH_SIZE) {
            changes.to = table->log[i].version - 1;
            break;
        }
        records[changes.n_records] = encode_record(leases, table->log[i].record);
        pointers[changes.n_records] = &records[changes.n_records];
        size += rf_peer__record__get_packed_size(pointers[changes.n_records++]);
    }
    cursor->version = changes.to;
    cursor->heartbeat = changes.to == changes.latest ? changes.heartbeat : cursor->heartbeat;
    RfPeer__Message message = RF_PEER__MESSAGE__INIT;
    message.changes = &changes;
    return rf_peer__message__pack(&message, out);
}

struct mark_batch {
    RfPeer__Drain drains[BATCH_MARKS_MAX];
    RfPeer__Drain *pointers[BATCH_MARKS_MAX];
    size_t count;
};

static bool add_mark(void *context, const struct rf_mark_record *record)
{
    struct mark_batch *batch = context;
    batch->drains[batch->count] = rf_mark_record_encode(record);
    batch->pointers[batch->count] = &batch->drains[batch->count];
    return ++batch->count < BATCH_MARKS_MAX;
}

static size_t send_marks(const struct rf_leases *leases, struct rf_lease_stream *stream,
                         uint8_t *out)
{
    struct mark_batch batch = {};
    rf_leases_visit_marks(leases, &stream->sent_marks_version, add_mark, &batch);
    RfPeer__Drains drains = RF_PEER__DRAINS__INIT;
    drains.version = stream->sent_marks_version;
    drains.n_drains = batch.count;
    drains.drains = batch.pointers;
    RfPeer__Message message = RF_PEER__MESSAGE__INIT;
    message.drains = &drains;
    return rf_peer__message__pack(&message, out);
}

/* Whether the table arrives directly from the registry that writes it. If so, no peer needs to
 * relay it. */
static bool arrives_directly(const struct rf_leases *leases, const struct rf_lease_table *table)
{
    const uint64_t overdue_ns = RF_LEASES_OVERDUE_MS * RF_MS;
    if (table->is_complete) {
        return table->is_connected && leases->time.now_ns - table->direct_heartbeat_ns < overdue_ns;
    }
    return table->direct_snapshot_ns != 0 &&
           leases->time.now_ns - table->direct_snapshot_ns < overdue_ns;
}

struct vote_batch {
    RfPeer__HostVote votes[RF_SUSPECTS_MAX];
    RfPeer__HostVote *pointers[RF_SUSPECTS_MAX];
};

static void add_votes(const struct rf_leases *leases, struct vote_batch *batch,
                      RfPeer__Status *status)
{
    struct rf_host *hosts[RF_SUSPECTS_MAX];
    status->probes_hosts = leases->hosts.port != 0;
    status->n_host_votes = rf_hosts_own_votes(&leases->hosts, leases->time.now_ns, hosts);
    status->host_votes = batch->pointers;
    for (size_t i = 0; i < status->n_host_votes; i++) {
        RfPeer__HostVote *vote = batch->pointers[i] = &batch->votes[i];
        rf_peer__host_vote__init(vote);
        vote->host = hosts[i]->name;
        vote->missed = hosts[i]->missed_count;
    }
}

static size_t send_status(struct rf_leases *leases, struct rf_lease_stream *stream,
                          bool is_caught_up, uint8_t *out)
{
    RfPeer__TableVersion versions[RF_LEASE_TABLES_MAX];
    RfPeer__TableVersion *pointers[RF_LEASE_TABLES_MAX];
    RfPeer__Size size = rf_lease_size_encode(&leases->settings.size);
    RfPeer__PanicThreshold threshold =
        rf_lease_panic_threshold_encode(leases->settings.panic_threshold);
    RfPeer__Status status = RF_PEER__STATUS__INIT;
    status.tables = pointers;
    for (size_t i = 0; i < leases->tables_count; i++) {
        const struct rf_lease_table *table = leases->tables[i];
        const bool is_direct = arrives_directly(leases, table);
        if (table != leases->own && (table->is_complete || (is_direct && table != stream->table))) {
            RfPeer__TableVersion *version = pointers[status.n_tables] = &versions[status.n_tables];
            status.n_tables++;
            rf_peer__table_version__init(version);
            version->run = table->run;
            version->version = table->is_complete ? table->version : 0;
            version->is_direct = is_direct;
        }
    }
    status.heartbeat = stream->table->direct_heartbeat;
    status.is_caught_up = is_caught_up;
    /* A peer that adopted this time would be current although it lacks the members of a hold. */
    status.majority_ms = leases->holds.awaits_peer ? 0 : (uint32_t)(leases->majority_ns / RF_MS);
    status.hold_ms = (uint32_t)((leases->holds.left_ns + RF_MS - 1) / RF_MS);
    status.keeps_restored =
        leases->has_snapshot && leases->holds.is_cluster_silent && leases->kept.first != nullptr;
    status.incomplete_ms = (uint32_t)(leases->warm_up_left_ns / RF_MS);
    status.secret = (ProtobufCBinaryData){sizeof(leases->secret.bytes), leases->secret.bytes};
    status.size = &size;
    status.size_estimate = leases->has_gossip ? leases->size_estimate : 0;
    status.digest = leases->digest;
    status.drains_version = stream->table->received_marks_version;
    status.panic_threshold = &threshold;
    struct vote_batch votes;
    add_votes(leases, &votes, &status);
    stream->status_sent_ns = leases->time.now_ns;
    stream->wants_status = false;
    stream->was_caught_up = is_caught_up;
    RfPeer__Message message = RF_PEER__MESSAGE__INIT;
    message.status = &status;
    return rf_peer__message__pack(&message, out);
}

size_t rf_leases_send(struct rf_leases *leases, int number, uint8_t out[RF_LEASES_MESSAGE_SIZE_MAX])
{
    struct rf_lease_stream *stream = &leases->streams[number];
    struct rf_lease_table *table = next_table(leases, number);
    const bool has_marks = stream->has_status && stream->sent_marks_version < leases->marks.version;
    const bool is_caught_up = table == nullptr && stream->has_status && !has_marks;
    /* The first status message must precede the first heartbeat. The status carries the cluster
     * size, which the peer must know before the heartbeat makes it count this registry towards a
     * majority. */
    if (stream->wants_status || (is_caught_up && !stream->was_caught_up) ||
        leases->time.now_ns - stream->status_sent_ns >= RF_LEASES_OVERDUE_MS * RF_MS) {
        return send_status(leases, stream, is_caught_up, out);
    }
    /* Marks are sent before table changes, which include the heartbeats. So the peer already
     * has the marks when it gets the first heartbeat, and when it acknowledges a version of the
     * local table. */
    if (has_marks) {
        return send_marks(leases, stream, out);
    }
    return table != nullptr ? send_changes(leases, number, table, out) : 0;
}

/* ---- receiving ---- */

static int malformed(const char *what, struct rf_error *err)
{
    return rf_error_set(err, RF_EMALFORMED, "the peer sent %s", what);
}

static int receive_versions(struct rf_leases *leases, int stream, const RfPeer__Status *status,
                            struct rf_error *err)
{
    struct rf_lease_table *peer = leases->streams[stream].table;
    for (size_t i = 0; i < leases->tables_count; i++) {
        leases->tables[i]->cursors[stream].is_direct = false;
    }
    for (size_t i = 0; i < status->n_tables; i++) {
        const RfPeer__TableVersion *theirs = status->tables[i];
        struct rf_lease_table *table = rf_lease_table_get(leases, theirs->run);
        if (table == nullptr) {
            return rf_error_set(err, -ENOMEM, "out of memory for a peer's table");
        }
        if (table == leases->own && theirs->version > table->version) {
            return malformed("a version that this registry has not written", err);
        }
        struct rf_lease_cursor *cursor = &table->cursors[stream];
        cursor->is_direct = theirs->is_direct;
        if (theirs->version > cursor->version && theirs->version >= table->purged_version) {
            cursor->version = theirs->version;
        }
        if (table == leases->own) {
            peer->acked_version = theirs->version;
            peer->acked_heartbeat = rf_earlier(status->heartbeat, own_heartbeat(leases));
        }
    }
    return 0;
}

static void adopt_panic_threshold(struct rf_leases *leases, struct rf_lease_panic_threshold theirs)
{
    struct rf_lease_panic_threshold *own = &leases->settings.panic_threshold;
    if (theirs.stamp > own->stamp ||
        (theirs.stamp == own->stamp && theirs.percent > own->percent)) {
        *own = theirs;
        leases->stamp = MAX(theirs.stamp, leases->stamp);
    }
}

static int receive_marks(struct rf_leases *leases, struct rf_lease_table *peer,
                         const RfPeer__Drains *drains, struct rf_error *err)
{
    for (size_t i = 0; i < drains->n_drains; i++) {
        const struct rf_mark_record record = rf_mark_record_decode(drains->drains[i]);
        if (!rf_leases_merge_mark(leases, &record)) {
            return rf_error_set(err, -ENOMEM, "out of memory for a peer's drain, weight or pin");
        }
    }
    peer->received_marks_version = MAX(drains->version, peer->received_marks_version);
    return 0;
}

static void receive_votes(struct rf_leases *leases, struct rf_lease_table *peer,
                          const RfPeer__Status *status)
{
    peer->votes.is_probing = status->probes_hosts;
    peer->votes.count = 0;
    for (size_t i = 0; i < status->n_host_votes; i++) {
        const RfPeer__HostVote *vote = status->host_votes[i];
        rf_hosts_add_vote(&leases->hosts, &peer->votes, vote->host, vote->missed);
    }
}

static void note_backlog(struct rf_lease_table *peer, bool is_caught_up, uint64_t now_ns)
{
    if (is_caught_up) {
        peer->behind_since_ns = 0;
    } else if (peer->behind_since_ns == 0 ||
               now_ns - peer->status_received_ns >= RF_LEASES_BACKLOG_NS) {
        peer->behind_since_ns = now_ns;
    }
    peer->status_received_ns = now_ns;
}

static int receive_status(struct rf_leases *leases, int stream, const RfPeer__Status *status,
                          struct rf_error *err)
{
    const int code = status->n_tables > RF_LEASE_TABLES_MAX
                         ? malformed("too many tables", err)
                         : receive_versions(leases, stream, status, err);
    if (code < 0) {
        return code;
    }
    struct rf_lease_table *peer = leases->streams[stream].table;
    if (!leases->streams[stream].has_status) {
        leases->streams[stream].sent_marks_version =
            rf_earlier(status->drains_version, leases->marks.version);
    }
    leases->streams[stream].has_status = true;
    adopt_panic_threshold(leases, rf_lease_panic_threshold_decode(status->panic_threshold));
    peer->size = rf_lease_size_decode(status->size);
    peer->size_estimate = (uint32_t)rf_earlier(status->size_estimate, RF_LEASES_SIZE_MAX);
    peer->hold_left_ns = rf_earlier(status->hold_ms * RF_MS, RF_WAIT_S_MAX * RF_S);
    peer->keeps_restored = status->keeps_restored;
    receive_votes(leases, peer, status);
    peer->digest = status->digest;
    peer->agreed_ns = peer->digest == leases->digest ? leases->time.now_ns : peer->agreed_ns;
    leases->stamp = MAX(peer->size.stamp, leases->stamp);
    if (status->secret.len == sizeof(leases->secret.bytes) &&
        memcmp(status->secret.data, leases->secret.bytes, status->secret.len) > 0) {
        memcpy(leases->secret.bytes, status->secret.data, status->secret.len);
    }
    note_backlog(peer, status->is_caught_up, leases->time.now_ns);
    rf_lease_update(leases);
    if (status->is_caught_up && peer->is_connected && leases->has_majority) {
        peer->is_caught_up = true;
        const uint64_t majority_ns = rf_earlier(status->majority_ms * RF_MS, RF_WAIT_S_MAX * RF_S);
        rf_lease_adopt_majority(leases, majority_ns);
        if (majority_ns >= RF_WAIT_S_MIN * RF_S) {
            leases->warm_up_left_ns =
                rf_earlier(leases->warm_up_left_ns, status->incomplete_ms * RF_MS);
        }
    }
    return 0;
}

/* A decoded record. `value` points to the field for its kind, which borrows the message's strings.
 */
struct decoded {
    struct rf_lease_value value;
    struct rf_lease_request request; /* with which a client could have caused it */
    struct rf_lease_check check;
    struct rf_lease_tombstone tombstone;
};

static struct rf_lease_check decode_check(const RfPeer__Record *record)
{
    return (struct rf_lease_check){
        .instance = record->instance,
        .addr = rf_from_field(record->addr),
        .result = {
            .state = (enum rf_lease_check_state)rf_earlier(record->failures, RF_LEASE_CHECK_FAILS),
            .is_timeout = record->failure == RF_FAILURE_TIMEOUT,
            .has_passed = record->has_passed,
            .output = rf_lease_is_name(record->output) ? record->output : nullptr}};
}

/* Returns false for a record of an unknown kind, or with a value that this release cannot use. */
static bool decode_record(const RfPeer__Record *record, struct decoded *decoded)
{
    const char *token = rf_from_field(record->token_name);
    if (record->kind > RF_RECORD_REVOCATION || record->stamp >= RF_LEASE_NUMBER_MAX ||
        (record->kind == RF_RECORD_LEASE && record->instance == 0) ||
        record->weight > RF_REPLICAS_MAX || record->points > RF_REPLICAS_MAX ||
        (token != nullptr && !rf_lease_is_name(token))) {
        return false;
    }
    decoded->value = (struct rf_lease_value){
        .kind = (enum rf_lease_kind)record->kind,
        .stamp = record->stamp,
        .known_instance = record->known_instance,
        .departed_ms = record->since_ms,
        .reason = record->reason < RF_MEMBER_REASONS_COUNT ? record->reason : RF_REASON_EXPIRED,
        .is_ended = record->is_ended,
        .is_late = record->is_late,
    };
    decoded->request = (struct rf_lease_request){.op = RF_LEASE_DELETE,
                                                 .lease = rf_lease_fields_decode(record),
                                                 .sequence = record->sequence};
    if (record->kind == RF_RECORD_LEASE) {
        decoded->request.op = RF_LEASE_PUT;
        decoded->request.lease.awaits_check &= decoded->request.lease.check != nullptr;
        decoded->value.lease = &decoded->request.lease;
        decoded->value.sequence = record->sequence;
    } else if (record->kind == RF_RECORD_CHECK) {
        decoded->check = decode_check(record);
        decoded->value.check = &decoded->check;
    } else {
        decoded->tombstone =
            (struct rf_lease_tombstone){record->instance, record->sequence,
                                        rf_from_field(record->addr), token, record->is_host_silent};
        decoded->value.tombstone = &decoded->tombstone;
    }
    return rf_lease_request_check(&decoded->request, nullptr) == 0;
}

static int receive_records(struct rf_leases *leases, struct rf_lease_table *table,
                           const RfPeer__Changes *changes, struct rf_error *err)
{
    for (size_t i = 0; i < changes->n_records; i++) {
        const RfPeer__Record *record = changes->records[i];
        struct decoded decoded;
        if (record->version > changes->to) {
            return malformed("a record outside its batch", err);
        }
        if (record->version <= table->version || !decode_record(record, &decoded)) {
            continue;
        }
        const struct rf_lease_value *value = &decoded.value;
        const uint64_t deadline_ns =
            value->is_ended || rf_lease_is_tombstone(value)
                ? leases->time.now_ns + rf_earlier(record->remaining_ms, REMAINING_MS_MAX) * RF_MS
                : 0;
        struct rf_lease_member *member = rf_lease_member_get(leases, record->group, record->id);
        if (member != nullptr && member->listed == nullptr && value->kind == RF_RECORD_LEASE) {
            rf_lease_detect_replacement(leases, member, &decoded.request);
        }
        if (member == nullptr || rf_lease_record_put(leases, table, member, value, record->version,
                                                     deadline_ns) == nullptr) {
            return rf_error_set(err, -ENOMEM, "out of memory for a peer's lease");
        }
        leases->stamp = MAX(value->stamp, leases->stamp);
    }
    table->version = MAX(changes->to, table->version);
    return 0;
}

/* Prepares for a snapshot, which is a complete new copy of the table. The old records get version
 * 0. They stay in effect until the snapshot is complete, so that no member disappears
 * temporarily. */
static void begin_snapshot(struct rf_lease_table *table)
{
    for (size_t i = 0; i < table->log_count; i++) {
        table->log[i].version = 0;
    }
    table->version = 0;
    table->is_complete = false;
}

static void end_snapshot(struct rf_leases *leases, struct rf_lease_table *table)
{
    for (size_t i = 0; i < table->log_count && table->log[i].version == 0; i++) {
        if (table->log[i].record != nullptr) {
            rf_lease_record_remove(leases, table->log[i].record);
        }
    }
    table->is_complete = true;
}

static void receive_heartbeat(struct rf_leases *leases, struct rf_lease_stream *stream,
                              struct rf_lease_table *table, const RfPeer__Changes *changes)
{
    if (!table->is_complete) {
        end_snapshot(leases, table);
    }
    /* Ignore a heartbeat that is already known. Its `age_ms` omits the time in transit, so it seems
     * newer each time that it is relayed. Peers that relay it back and forth could otherwise make a
     * dead registry seem alive. */
    if (changes->heartbeat > table->heartbeat) {
        const int64_t at_ns = (int64_t)leases->time.now_ns - (int64_t)(changes->age_ms * RF_MS);
        table->heartbeat = changes->heartbeat;
        table->heartbeat_ns = MAX(at_ns, table->heartbeat_ns);
    }
    table->has_left |= changes->has_left != 0;
    if (table == stream->table) {
        table->direct_heartbeat = changes->heartbeat;
        table->direct_heartbeat_ns = leases->time.now_ns;
        stream->wants_status = true;
    }
}

/* Notes that a complete copy of the table is arriving from the registry that writes it. A status
 * message then tells the other peers that they need not relay the table. */
static void note_direct_snapshot(struct rf_leases *leases, struct rf_lease_table *table)
{
    const bool is_news = !arrives_directly(leases, table);
    table->direct_snapshot_ns = leases->time.now_ns;
    for (size_t i = 0; is_news && i < RF_LEASES_STREAMS_MAX; i++) {
        leases->streams[i].wants_status = true;
    }
}

static int receive_changes(struct rf_leases *leases, struct rf_lease_stream *stream,
                           const RfPeer__Changes *changes, struct rf_error *err)
{
    if (changes->from > changes->to || changes->to > changes->latest ||
        changes->floor > changes->latest || changes->latest >= RF_LEASE_NUMBER_MAX ||
        changes->heartbeat == 0 || changes->run == 0 || changes->run == leases->own->run ||
        !rf_lease_is_name(changes->name) || !stream->has_status) {
        return malformed("an invalid batch of changes", err);
    }
    struct rf_lease_table *table = rf_lease_table_get(leases, changes->run);
    if (table == nullptr) {
        return rf_error_set(err, -ENOMEM, "out of memory for a peer's table");
    }
    snprintf(table->name, sizeof(table->name), "%s", changes->name);
    if (changes->latest < table->purged_version) {
        /* Ignore the batch. The sender's copy of the table predates deletions whose records were
         * already purged here, so the batch could bring back leases that have ended. */
        return 0;
    }
    if (changes->floor > table->purged_version && changes->floor > table->version) {
        if (changes->from == 0) {
            begin_snapshot(table);
        }
        table->purged_version =
            changes->from <= table->version ? changes->floor : table->purged_version;
    }
    if (changes->from > table->version) {
        return rf_error_set(err, -ESTALE, "the copy of the table of %s has a gap",
                            RF_QUOTED(table->name));
    }
    const int code = receive_records(leases, table, changes, err);
    if (code == 0 && changes->to == changes->latest &&
        (table->is_complete || changes->to == table->version)) {
        receive_heartbeat(leases, stream, table, changes);
    } else if (code == 0 && table == stream->table && !table->is_complete) {
        note_direct_snapshot(leases, table);
    }
    return code;
}

int rf_leases_receive(struct rf_leases *leases, int stream, struct rf_slice bytes,
                      struct rf_error *err)
{
    if (rf_leases_is_timed_out(leases, stream)) {
        return rf_error_set(err, -ETIMEDOUT, "no message for %d ms", RF_LEASES_SILENCE_MS);
    }
    RfPeer__Message *message = rf_peer__message__unpack(nullptr, bytes.size, bytes.data);
    if (message == nullptr) {
        return malformed("a message that cannot be decoded", err);
    }
    leases->streams[stream].received_ns = leases->time.now_ns;
    int code = 0; /* a message of an unknown type is skipped */
    if (message->status != nullptr) {
        code = receive_status(leases, stream, message->status, err);
    } else if (message->changes != nullptr) {
        code = receive_changes(leases, &leases->streams[stream], message->changes, err);
    } else if (message->drains != nullptr) {
        code = receive_marks(leases, leases->streams[stream].table, message->drains, err);
    }
    rf_peer__message__free_unpacked(message, nullptr);
    rf_lease_update(leases);
    return code;
}
