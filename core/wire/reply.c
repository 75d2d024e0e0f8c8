/* SPDX-License-Identifier: MIT
 *
 * reply.c - encodes list replies for servers, and decodes all replies for clients.
 */
#include <errno.h>
#include <sys/param.h>

#include "core/wire/member.h"
#include "core/wire/wire.h"

constexpr int CHOICE_HEAD_SIZE = 8 + 1; /* version, whether it is the owner */
constexpr int OWNERS_HEAD_SIZE = 8 + 2; /* version, count */
/* of members or groups: version, digest, more, count */
constexpr int PAGE_HEAD_SIZE = 8 + 8 + 1 + 2;
constexpr int INFO_HEAD_SIZE = 2; /* count */
/* instance, version, digest, snapshot, more, count */
constexpr int WATCH_HEAD_SIZE = 3 * 8 + 1 + 1 + 2;
constexpr int GROUP_TAIL_SIZE = 24;     /* members, in ring, flags, version, digest */
constexpr int INFO_VALUE_HEAD_SIZE = 3; /* type, size */

constexpr int GROUP_PANIC = 1;
constexpr int GROUP_STATE_SHIFT = 1;
constexpr int GROUP_STATE_MASK = 3;

/* The first byte of a change. */
constexpr int CHANGE_MEMBER = 0;
constexpr int CHANGE_REMOVED = 1;

int rf_wire_reply_header_check(const struct rf_wire_header *header, struct rf_error *err)
{
    if (header->reserved != 0) {
        return rf_error_set(err, RF_EMALFORMED, "reserved bits 0x%04x in a reply: must be 0",
                            header->reserved);
    }
    if (header->payload_size > RF_WIRE_REPLY_SIZE_MAX - RF_WIRE_HEADER_SIZE) {
        return rf_error_set(err, RF_ELIMIT, "reply of %llu bytes: allowed %d",
                            (unsigned long long)header->payload_size + RF_WIRE_HEADER_SIZE,
                            RF_WIRE_REPLY_SIZE_MAX);
    }
    return 0;
}

void rf_wire_owner_short_init(struct rf_wire_owner_short *owner, const char *id, const char *addr)
{
    size_t id_size = strlen(id);
    size_t addr_size = strlen(addr);
    *owner = (struct rf_wire_owner_short){};
    size_t size = 1 + id_size + addr_size;
    if (size <= sizeof(owner->bytes)) {
        owner->size = (uint16_t)size;
        owner->bytes[0] = (uint8_t)id_size;
        memcpy(owner->bytes + 1, id, id_size);
        memcpy(owner->bytes + 1 + id_size, addr, addr_size);
    }
}

/* ---- writing lists ---- */

static uint8_t *put_name(uint8_t *at, struct rf_slice name)
{
    RF_ASSERT(name.size - 1 < RF_NAME_SIZE_MAX);
    at[0] = (uint8_t)name.size;
    memcpy(at + 1, name.data, name.size);
    return at + 1 + name.size;
}

size_t rf_wire_choice_encode(uint8_t *out, size_t out_size, uint32_t request_id,
                             const struct rf_wire_choice *choice)
{
    uint8_t payload[RF_WIRE_CHOICE_SIZE_MAX];
    rf_store_le64(payload, choice->version);
    payload[8] = choice->is_owner;
    uint8_t *at =
        put_name(put_name(payload + CHOICE_HEAD_SIZE, choice->member.id), choice->member.addr);
    at = mempcpy(at, choice->zone.data, choice->zone.size);
    return rf_wire_frame_encode(out, out_size, RF_WIRE_MATCH_WITH, RF_WIRE_OK, request_id,
                                rf_slice(payload, (size_t)(at - payload)));
}

/* The placement follows the list's head. */
static int add_placement(struct rf_wire_list *list, struct rf_slice placement)
{
    if (1 + placement.size > list->size_max - list->size) {
        return -ENOBUFS;
    }
    list->size = (size_t)(put_name(list->frame + list->size, placement) - list->frame);
    return 0;
}

/* Starts a list. Its head ends with the count, preceded in a page by the `more` flag. */
static int begin(struct rf_wire_list *list, uint8_t *out, size_t out_size, enum rf_wire_op op,
                 uint32_t request_id, size_t head_size, bool has_more, uint32_t count_max)
{
    size_t size = RF_WIRE_HEADER_SIZE + head_size;
    size_t size_max = MIN(out_size, RF_WIRE_REPLY_SIZE_MAX);
    if (size > size_max) {
        return -ENOBUFS;
    }
    /* The payload's size is patched at the end. */
    rf_wire_header_store(out, op, RF_WIRE_OK, request_id, 0);
    *list = (struct rf_wire_list){
        .frame = out,
        .size = size,
        .size_max = size_max,
        .count_offset = size - 2,
        .more_offset = has_more ? size - 3 : 0,
        .count_max = count_max,
    };
    return 0;
}

int rf_wire_owners_reply_begin(struct rf_wire_list *list, uint8_t *out, size_t out_size,
                               enum rf_wire_op op, uint32_t request_id, uint64_t version)
{
    RF_ASSERT(op == RF_WIRE_MATCH_MANY || op == RF_WIRE_OWNERS ||
              op == RF_WIRE_OWNERS_ACROSS_ZONES);
    int code =
        begin(list, out, out_size, op, request_id, OWNERS_HEAD_SIZE, false, RF_WIRE_KEYS_MAX);
    if (code == 0) {
        rf_store_le64(out + RF_WIRE_HEADER_SIZE, version);
    }
    return code;
}

static int begin_page(struct rf_wire_list *list, uint8_t *out, size_t out_size, enum rf_wire_op op,
                      uint32_t request_id, uint64_t version, uint64_t digest)
{
    int code = begin(list, out, out_size, op, request_id, PAGE_HEAD_SIZE, true, UINT16_MAX);
    if (code == 0) {
        rf_store_le64(out + RF_WIRE_HEADER_SIZE, version);
        rf_store_le64(out + RF_WIRE_HEADER_SIZE + 8, digest);
    }
    return code;
}

int rf_wire_members_reply_begin(struct rf_wire_list *list, uint8_t *out, size_t out_size,
                                uint32_t request_id, uint64_t version, uint64_t digest,
                                struct rf_slice placement)
{
    int code = begin_page(list, out, out_size, RF_WIRE_MEMBERS, request_id, version, digest);
    if (code < 0) {
        return code;
    }
    return add_placement(list, placement);
}

int rf_wire_groups_reply_begin(struct rf_wire_list *list, uint8_t *out, size_t out_size,
                               uint32_t request_id, uint64_t version, uint64_t digest)
{
    return begin_page(list, out, out_size, RF_WIRE_GROUPS, request_id, version, digest);
}

int rf_wire_info_reply_begin(struct rf_wire_list *list, uint8_t *out, size_t out_size,
                             uint32_t request_id)
{
    return begin(list, out, out_size, RF_WIRE_INFO, request_id, INFO_HEAD_SIZE, false, UINT16_MAX);
}

int rf_wire_watch_reply_begin(struct rf_wire_list *list, uint8_t *out, size_t out_size,
                              uint32_t request_id, const struct rf_wire_watch_head *head)
{
    int code =
        begin(list, out, out_size, RF_WIRE_WATCH, request_id, WATCH_HEAD_SIZE, true, UINT16_MAX);
    if (code == 0) {
        uint8_t *at = out + RF_WIRE_HEADER_SIZE;
        rf_store_le64(at, head->instance);
        rf_store_le64(at + 8, head->version);
        rf_store_le64(at + 16, head->digest);
        at[24] = head->is_snapshot;
        code = add_placement(list, head->placement);
    }
    return code;
}

/* Reserves space for one entry. Returns NULL if it does not fit. */
static uint8_t *grow(struct rf_wire_list *list, size_t entry_size)
{
    if (list->count == list->count_max || entry_size > list->size_max - list->size) {
        return nullptr;
    }
    uint8_t *at = list->frame + list->size;
    list->size += entry_size;
    list->count++;
    return at;
}

int rf_wire_owners_reply_add(struct rf_wire_list *list, const struct rf_wire_owner *owner)
{
    uint8_t *at = grow(list, 2 + owner->id.size + owner->addr.size);
    if (at == nullptr) {
        return -ENOBUFS;
    }
    (void)put_name(put_name(at, owner->id), owner->addr);
    return 0;
}

static void load_group_tail(const uint8_t *at, struct rf_wire_group *group)
{
    group->members_count = rf_load_le32(at);
    group->in_ring_count = rf_load_le16(at + 4);
    group->is_panic = (at[6] & GROUP_PANIC) != 0;
    group->state = (at[6] >> GROUP_STATE_SHIFT) & GROUP_STATE_MASK;
    group->version = rf_load_le64(at + 8);
    group->digest = rf_load_le64(at + 16);
}

static int add_bytes(struct rf_wire_list *list, const uint8_t *bytes, size_t size)
{
    uint8_t *at = grow(list, size);
    if (at == nullptr) {
        return -ENOBUFS;
    }
    memcpy(at, bytes, size);
    return 0;
}

int rf_wire_members_reply_add(struct rf_wire_list *list, const struct rf_member *member)
{
    uint8_t record[RF_WIRE_MEMBER_SIZE_MAX];
    return add_bytes(list, record, rf_wire_member_encode(record, member));
}

int rf_wire_watch_reply_add_member(struct rf_wire_list *list, const struct rf_member *member)
{
    uint8_t change[1 + RF_WIRE_MEMBER_SIZE_MAX];
    change[0] = CHANGE_MEMBER;
    return add_bytes(list, change, 1 + rf_wire_member_encode(change + 1, member));
}

int rf_wire_watch_reply_add_removed(struct rf_wire_list *list, struct rf_slice id)
{
    uint8_t *at = grow(list, 2 + id.size);
    if (at == nullptr) {
        return -ENOBUFS;
    }
    at[0] = CHANGE_REMOVED;
    (void)put_name(at + 1, id);
    return 0;
}

int rf_wire_groups_reply_add(struct rf_wire_list *list, const struct rf_wire_group *group)
{
    uint8_t *at = grow(list, 1 + group->name.size + GROUP_TAIL_SIZE + 1 + group->placement.size);
    if (at == nullptr) {
        return -ENOBUFS;
    }
    at = put_name(at, group->name);
    rf_store_le32(at, group->members_count);
    RF_ASSERT(group->in_ring_count <= UINT16_MAX);
    rf_store_le16(at + 4, (uint16_t)group->in_ring_count);
    rf_store_le16(at + 6, (uint16_t)(group->state << GROUP_STATE_SHIFT |
                                     (group->is_panic ? GROUP_PANIC : 0)));
    rf_store_le64(at + 8, group->version);
    rf_store_le64(at + 16, group->digest);
    (void)put_name(at + GROUP_TAIL_SIZE, group->placement);
    return 0;
}

static int add_info(struct rf_wire_list *list, const char *name, enum rf_wire_info_type type,
                    const void *value, size_t value_size)
{
    size_t name_size = strlen(name);
    uint8_t *at = grow(list, 1 + name_size + INFO_VALUE_HEAD_SIZE + value_size);
    if (at == nullptr) {
        return -ENOBUFS;
    }
    at = put_name(at, rf_slice(name, name_size));
    at[0] = (uint8_t)type;
    rf_store_le16(at + 1, (uint16_t)value_size);
    memcpy(at + INFO_VALUE_HEAD_SIZE, value, value_size);
    return 0;
}

int rf_wire_info_reply_add_text(struct rf_wire_list *list, const char *name, const char *text)
{
    size_t size = strnlen(text, RF_WIRE_INFO_TEXT_SIZE_MAX);
    return add_info(list, name, RF_WIRE_INFO_TEXT, text, size);
}

int rf_wire_info_reply_add_u64(struct rf_wire_list *list, const char *name, uint64_t value)
{
    uint8_t bytes[8];
    rf_store_le64(bytes, value);
    return add_info(list, name, RF_WIRE_INFO_U64, bytes, sizeof(bytes));
}

size_t rf_wire_list_end(struct rf_wire_list *list, bool more)
{
    RF_ASSERT(list->more_offset != 0 || !more);
    rf_store_le32(list->frame, (uint32_t)(list->size - RF_WIRE_HEADER_SIZE));
    rf_store_le16(list->frame + list->count_offset, (uint16_t)list->count);
    if (list->more_offset != 0) {
        list->frame[list->more_offset] = more;
    }
    return list->size;
}

/* ---- reading ---- */

/* The unread part of a payload. */
struct input {
    const uint8_t *at;
    const uint8_t *end;
};

/*
 * Rejects control characters, since names end up in terminals and C strings. UTF-8 is not checked.
 */
static bool is_clean(const uint8_t *text, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        if (text[i] < 0x20 || text[i] == 0x7f) {
            return false;
        }
    }
    return true;
}

/* Reads a name of 1..255 bytes without control characters. */
static bool take_name(struct input *input, struct rf_slice *ret_name)
{
    if (input->at == input->end || *input->at == 0 || input->end - input->at - 1 < *input->at ||
        !is_clean(input->at + 1, *input->at)) {
        return false;
    }
    *ret_name = rf_slice(input->at + 1, *input->at);
    input->at += 1 + ret_name->size;
    return true;
}

static bool take_owner(struct input *input, void *ret_owner)
{
    struct rf_wire_owner *ret = ret_owner;
    return take_name(input, &ret->id) && take_name(input, &ret->addr);
}

static bool take_member(struct input *input, void *ret_member)
{
    struct rf_wire_member *ret = ret_member;
    const size_t size =
        rf_wire_member_decode(rf_slice(input->at, (size_t)(input->end - input->at)), ret);
    input->at += size;
    ret->member.group = "-"; /* a record has none */
    return size > 0 && rf_member_check(&ret->member, nullptr) == 0;
}

static bool take_change(struct input *input, void *ret_change)
{
    struct rf_slice id;
    if (input->at == input->end || *input->at > CHANGE_REMOVED) {
        return false;
    }
    return *input->at++ == CHANGE_REMOVED ? take_name(input, &id) : take_member(input, ret_change);
}

static bool take_group(struct input *input, void *ret_group)
{
    struct rf_wire_group *ret = ret_group;
    if (!take_name(input, &ret->name) || input->end - input->at < GROUP_TAIL_SIZE) {
        return false;
    }
    load_group_tail(input->at, ret);
    input->at += GROUP_TAIL_SIZE;
    return ret->in_ring_count <= ret->members_count && take_name(input, &ret->placement);
}

static bool take_info(struct input *input, void *ret_info)
{
    struct rf_wire_info *ret = ret_info;
    if (!take_name(input, &ret->name) || input->end - input->at < INFO_VALUE_HEAD_SIZE) {
        return false;
    }
    ret->type = input->at[0];
    ret->value.size = rf_load_le16(input->at + 1);
    input->at += INFO_VALUE_HEAD_SIZE;
    if ((size_t)(input->end - input->at) < ret->value.size) {
        return false;
    }
    ret->value.data = input->at;
    input->at += ret->value.size;
    switch (ret->type) {
    case RF_WIRE_INFO_TEXT:
        return ret->value.size <= RF_WIRE_INFO_TEXT_SIZE_MAX &&
               is_clean(ret->value.data, ret->value.size);
    case RF_WIRE_INFO_U64:
        return ret->value.size == 8;
    default:
        return true;
    }
}

static int reject_head(const char *what, size_t size, struct rf_error *err)
{
    return rf_error_set(err, RF_EMALFORMED, "%s reply of %zu bytes is truncated", what, size);
}

/* Validates the `more` flag and the count of a page. */
static int check_page(uint8_t more, unsigned count, struct rf_error *err)
{
    if (more > 1) {
        return rf_error_set(err, RF_EMALFORMED, "flag 'more' is %u: must be 0 or 1", more);
    }
    if (more == 1 && count == 0) {
        return rf_error_set(err, RF_EMALFORMED, "an empty page has the flag 'more'");
    }
    return 0;
}

/* Describes a list type. Its head ends with the count, preceded in a page by the `more` flag. */
struct list {
    const char *name;
    const char *entry_name;
    size_t head_size;
    bool (*take)(struct input *input, void *ret_entry); /* validates and consumes one entry */
    bool is_page;                                       /* entries are sorted by name */
    uint16_t count_max; /* the count must be 1..count_max; 0: any count */
};

static const struct list lists[] = {
    [RF_WIRE_OWNERS] = {"owners", "owner", OWNERS_HEAD_SIZE, take_owner, false, RF_WIRE_KEYS_MAX},
    [RF_WIRE_MEMBERS] = {"members", "member", PAGE_HEAD_SIZE, take_member, true, 0},
    [RF_WIRE_GROUPS] = {"groups", "group", PAGE_HEAD_SIZE, take_group, true, 0},
    [RF_WIRE_INFO] = {"info", "entry", INFO_HEAD_SIZE, take_info, false, 0},
    [RF_WIRE_WATCH] = {"watch", "change", WATCH_HEAD_SIZE, take_change, false, 0},
};

/* Validates a list's head and entries. `ret_placement` is NULL if the list has no placement. */
static int decode_list(const struct list *list, const uint8_t *payload, size_t size,
                       struct rf_slice *ret_placement, struct rf_wire_cursor *ret_entries,
                       struct rf_error *err)
{
    union {
        struct rf_wire_owner owner;
        struct rf_wire_member member;
        struct rf_wire_group group;
        struct rf_wire_info info;
    } entry;
    if (size < list->head_size) {
        return reject_head(list->name, size, err);
    }
    struct input input = {payload + list->head_size, payload + size};
    const uint16_t count = rf_load_le16(input.at - 2);
    if (list->count_max > 0 && (count < 1 || count > list->count_max)) {
        return rf_error_set(err, RF_EMALFORMED, "%u %s: allowed 1..%u", count, list->name,
                            list->count_max);
    }
    int code = list->is_page ? check_page(input.at[-3], count, err) : 0;
    if (code == 0 && ret_placement != nullptr && !take_name(&input, ret_placement)) {
        return rf_error_set(err, RF_EMALFORMED,
                            "the placement is truncated, empty or has control characters");
    }
    const uint8_t *first = input.at;
    struct rf_slice before = {nullptr, 0};
    for (unsigned i = 0; code == 0 && i < count; i++) {
        const uint8_t *start = input.at;
        if (!list->take(&input, &entry)) {
            return rf_error_set(err, RF_EMALFORMED, "%s %u of %u is truncated or out of range",
                                list->entry_name, i, count);
        }
        if (list->is_page) {
            const struct rf_slice name =
                rf_wire_name_at(start + (list->take == take_member ? RF_WIRE_MEMBER_HEAD_SIZE : 0));
            if (rf_slice_compare(before, name) >= 0) {
                return rf_error_set(err, RF_EMALFORMED, "%s %u of %u is out of order",
                                    list->entry_name, i, count);
            }
            before = name;
        }
    }
    if (code == 0 && input.at != input.end) {
        return rf_error_set(err, RF_EMALFORMED, "%td bytes after the last entry",
                            input.end - input.at);
    }
    if (code == 0) {
        *ret_entries = (struct rf_wire_cursor){first, count};
    }
    return code;
}

int rf_wire_match_reply_decode(const uint8_t *payload, size_t size, struct rf_wire_match_reply *ret,
                               struct rf_error *err)
{
    if (size < 8) {
        return reject_head("match", size, err);
    }
    struct input input = {payload + 8, payload + size};
    struct rf_wire_owner owner;
    if (!take_name(&input, &owner.id)) {
        return rf_error_set(err, RF_EMALFORMED,
                            "the id is truncated, empty or has control characters");
    }
    owner.addr = rf_slice(input.at, (size_t)(input.end - input.at));
    if (owner.addr.size < 1 || owner.addr.size > RF_NAME_SIZE_MAX ||
        !is_clean(owner.addr.data, owner.addr.size)) {
        return rf_error_set(err, RF_EMALFORMED,
                            "address of %zu bytes: expected 1..%d, without control characters",
                            owner.addr.size, RF_NAME_SIZE_MAX);
    }
    ret->version = rf_load_le64(payload);
    ret->owner = owner;
    return 0;
}

int rf_wire_choice_decode(const uint8_t *payload, size_t size, struct rf_wire_choice *ret,
                          struct rf_error *err)
{
    if (size < CHOICE_HEAD_SIZE) {
        return reject_head("match", size, err);
    }
    struct input input = {payload + CHOICE_HEAD_SIZE, payload + size};
    *ret = (struct rf_wire_choice){.version = rf_load_le64(payload), .is_owner = payload[8] == 1};
    const bool has_member = payload[8] <= 1 && take_owner(&input, &ret->member);
    ret->zone = rf_slice(input.at, (size_t)(input.end - input.at));
    return has_member && rf_zone_check(ret->zone, nullptr) == 0
               ? 0
               : rf_error_set(err, RF_EMALFORMED, "the member or its zone is truncated or invalid");
}

int rf_wire_owners_reply_decode(const uint8_t *payload, size_t size,
                                struct rf_wire_owners_reply *ret, struct rf_error *err)
{
    int code = decode_list(&lists[RF_WIRE_OWNERS], payload, size, nullptr, &ret->owners, err);
    if (code == 0) {
        ret->version = rf_load_le64(payload);
        ret->count = (uint16_t)ret->owners.left;
    }
    return code;
}

int rf_wire_members_reply_decode(const uint8_t *payload, size_t size,
                                 struct rf_wire_members_reply *ret, struct rf_error *err)
{
    int code =
        decode_list(&lists[RF_WIRE_MEMBERS], payload, size, &ret->placement, &ret->members, err);
    if (code == 0) {
        ret->version = rf_load_le64(payload);
        ret->digest = rf_load_le64(payload + 8);
        ret->more = payload[16] != 0;
        ret->count = (uint16_t)ret->members.left;
    }
    return code;
}

int rf_wire_groups_reply_decode(const uint8_t *payload, size_t size,
                                struct rf_wire_groups_reply *ret, struct rf_error *err)
{
    int code = decode_list(&lists[RF_WIRE_GROUPS], payload, size, nullptr, &ret->groups, err);
    if (code == 0) {
        ret->version = rf_load_le64(payload);
        ret->digest = rf_load_le64(payload + 8);
        ret->more = payload[16] != 0;
        ret->count = (uint16_t)ret->groups.left;
    }
    return code;
}

int rf_wire_info_reply_decode(const uint8_t *payload, size_t size, struct rf_wire_info_reply *ret,
                              struct rf_error *err)
{
    int code = decode_list(&lists[RF_WIRE_INFO], payload, size, nullptr, &ret->entries, err);
    if (code == 0) {
        ret->count = (uint16_t)ret->entries.left;
    }
    return code;
}

int rf_wire_watch_reply_decode(const uint8_t *payload, size_t size, struct rf_wire_watch_reply *ret,
                               struct rf_error *err)
{
    if (size >= WATCH_HEAD_SIZE && (payload[24] > 1 || payload[25] > 1)) {
        return rf_error_set(err, RF_EMALFORMED,
                            "flags 'snapshot' and 'more' are %u and %u: must be 0 or 1",
                            payload[24], payload[25]);
    }
    struct rf_slice placement;
    struct rf_wire_cursor changes;
    int code = decode_list(&lists[RF_WIRE_WATCH], payload, size, &placement, &changes, err);
    if (code == 0) {
        *ret = (struct rf_wire_watch_reply){
            .head = {.instance = rf_load_le64(payload),
                     .version = rf_load_le64(payload + 8),
                     .digest = rf_load_le64(payload + 16),
                     .is_snapshot = payload[24] != 0,
                     .placement = placement},
            .more = payload[25] != 0,
            .count = (uint16_t)changes.left,
            .changes = changes,
        };
    }
    return code;
}

/*
 * ---- iterating ----
 *
 * The decoders have already validated all sizes.
 */

static struct rf_slice next_name(struct rf_wire_cursor *cursor)
{
    const struct rf_slice name = rf_wire_name_at(cursor->at);
    cursor->at += 1 + name.size;
    return name;
}

bool rf_wire_owners_next(struct rf_wire_cursor *owners, struct rf_wire_owner *ret_owner)
{
    if (owners->left == 0) {
        return false;
    }
    ret_owner->id = next_name(owners);
    ret_owner->addr = next_name(owners);
    owners->left--;
    return true;
}

bool rf_wire_members_next(struct rf_wire_cursor *members, struct rf_wire_member *ret_member)
{
    if (members->left == 0) {
        return false;
    }
    const size_t size = RF_WIRE_MEMBER_HEAD_SIZE + (size_t)rf_load_le16(members->at);
    members->at += rf_wire_member_decode(rf_slice(members->at, size), ret_member);
    members->left--;
    return true;
}

bool rf_wire_groups_next(struct rf_wire_cursor *groups, struct rf_wire_group *ret_group)
{
    if (groups->left == 0) {
        return false;
    }
    ret_group->name = next_name(groups);
    load_group_tail(groups->at, ret_group);
    groups->at += GROUP_TAIL_SIZE;
    ret_group->placement = next_name(groups);
    groups->left--;
    return true;
}

bool rf_wire_info_next(struct rf_wire_cursor *entries, struct rf_wire_info *ret_entry)
{
    if (entries->left == 0) {
        return false;
    }
    ret_entry->name = next_name(entries);
    ret_entry->type = entries->at[0];
    ret_entry->value.size = rf_load_le16(entries->at + 1);
    ret_entry->value.data = entries->at + INFO_VALUE_HEAD_SIZE;
    entries->at += INFO_VALUE_HEAD_SIZE + ret_entry->value.size;
    entries->left--;
    return true;
}

bool rf_wire_watch_next(struct rf_wire_cursor *changes, struct rf_wire_member *ret_change)
{
    if (changes->left == 0) {
        return false;
    }
    if (*changes->at++ == CHANGE_MEMBER) {
        return rf_wire_members_next(changes, ret_change);
    }
    const struct rf_slice id = next_name(changes);
    *(char *)mempcpy(ret_change->texts, id.data, id.size) = '\0';
    ret_change->member = (struct rf_member){.id = ret_change->texts};
    ret_change->is_removed = true;
    changes->left--;
    return true;
}
