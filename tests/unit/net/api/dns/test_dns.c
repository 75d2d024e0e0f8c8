/* SPDX-License-Identifier: MIT
 *
 * The C library's resolver encodes the names and reads the replies.
 */
#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/param.h>

#include <cmocka.h>

#include "core/base/countof.h"
#include "core/base/random.h"
#include "core/encoding/bytes.h"
#include "net/api/dns/dns.h"
#include "net/api/dns/names.h"
#include "tests/support/requests.h"
#include "tests/support/sample_catalog.h"

#define LABEL_60 "abcdefghijabcdefghijabcdefghijabcdefghijabcdefghijabcdefghij"
#define NAME_253 LABEL_60 "." LABEL_60 "." LABEL_60 "." LABEL_60 ".abcdefghi"
#define EXPECT(name, type, text) assert_string_equal(ask(name, ns_t_##type), text)

static struct rf_member_table *table;
static struct rf_catalog *catalog;
static struct rf_dns_counters counters;
static struct rf_sampler sampler;
static struct rf_dns_cache cache;
static struct rf_dns_context context;
static uint16_t edns_size; /* 0: the query has no EDNS */
static uint8_t query[RF_DNS_QUERY_SIZE_MAX];
static size_t query_size;
static ns_msg reply;

static int set_up(void **)
{
    catalog = nullptr;
    memset(&counters, 0, sizeof(counters));
    cache = (struct rf_dns_cache){};
    context = (struct rf_dns_context){.counters = &counters, .sampler = &sampler, .cache = &cache};
    edns_size = 0;
    return rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, nullptr);
}

static int tear_down(void **)
{
    rf_dns_cache_fini(&cache);
    rf_catalog_free(catalog);
    rf_member_table_free(table);
    return 0;
}

/* Ids sort in the order of the calls. */
static void put(const char *group, const char *addr, uint32_t weight, enum rf_member_state state)
{
    char id[32];
    snprintf(id, sizeof(id), "%05zu", rf_member_table_members_count(table));
    sample_put(table, group, id, addr, weight, state);
}

static void add(const char *group, const char *addr)
{
    put(group, addr, 10, RF_MEMBER_ALIVE);
}

static void add_many(const char *group, int count)
{
    for (int i = 0; i < count; i++) {
        char addr[32];
        snprintf(addr, sizeof(addr), "10.0.%d.%d:80", 100 + i / 100, 100 + i % 100);
        put(group, addr, 1, RF_MEMBER_ALIVE);
    }
}

static void print_record(FILE *text, ns_sect section, const ns_rr *record)
{
    const uint8_t *data = record->rdata;
    char name[NS_MAXDNAME] = "SOA";
    const bool is_address = record->type == ns_t_a || record->type == ns_t_aaaa;
    assert_int_equal(record->ttl,
                     is_address && strcasestr(record->name, ".by-ip.") != nullptr ? 3600 : 1);
    fputs("; ", text);
    if (section != ns_s_an) {
        fprintf(text, "%s ", record->name);
    }
    if (record->type == ns_t_srv) {
        fprintf(text, "%u %u %u ", rf_load_be16(data), rf_load_be16(data + 2),
                rf_load_be16(data + 4));
        data += 6;
    }
    if (record->type == ns_t_a || record->type == ns_t_aaaa) {
        inet_ntop(record->type == ns_t_a ? AF_INET : AF_INET6, data, name, sizeof(name));
    } else if (record->type != ns_t_soa) {
        assert_true(ns_name_ntop(data, name, sizeof(name)) > 0);
    }
    fputs(name, text);
}

/* The code of the reply to `query`, and its first records. */
static const char *answer(void)
{
    static const char *const codes[] = {"OK",       "FORMERR", "SERVFAIL",
                                        "NXDOMAIN", "NOTIMP",  "REFUSED"};
    static uint8_t out[RF_DNS_REPLY_SIZE_MAX];
    static char line[1024];
    struct rf_catalog *next;
    assert_int_equal(rf_member_table_commit(table, &next, nullptr), 0);
    if (next != nullptr) {
        rf_catalog_free(catalog);
        context.catalog = catalog = next;
    }
    const size_t size = rf_dns_answer(&context, query, query_size, out);
    if (size == 0) {
        return "no reply";
    }
    assert_int_equal(ns_initparse(out, (int)size, &reply), 0);
    FILE *text = fmemopen(line, sizeof(line) - 1, "w");
    fputs(codes[ns_msg_getflag(reply, ns_f_rcode)], text);
    for (ns_sect section = ns_s_an; section < ns_s_max; section++) {
        for (int i = 0; i < ns_msg_count(reply, section); i++) {
            ns_rr record;
            assert_int_equal(ns_parserr(&reply, section, i, &record), 0);
            if (record.type != ns_t_opt) {
                print_record(text, section, &record);
            }
        }
    }
    fclose(text);
    return line;
}

static const char *ask(const char *name, ns_type type)
{
    memset(query, 0, sizeof(query));
    query[5] = 1;
    assert_true(ns_name_pton(name, query + NS_HFIXEDSZ, NS_MAXCDNAME) >= 0);
    query_size = NS_HFIXEDSZ + strlen((char *)query + NS_HFIXEDSZ) + 1 + NS_QFIXEDSZ;
    query[query_size - 3] = (uint8_t)type;
    query[query_size - 1] = ns_c_in;
    if (edns_size > 0) {
        query[11] = 1;
        query[query_size + 2] = ns_t_opt;
        rf_store_be16(query + query_size + 3, edns_size);
        query_size += 1 + NS_RRFIXEDSZ;
    }
    return answer();
}

static void expect_count(const char *name, ns_type type, int count, bool is_truncated)
{
    ask(name, type);
    assert_int_equal(ns_msg_count(reply, ns_s_an), count);
    assert_int_equal(ns_msg_getflag(reply, ns_f_tc), is_truncated);
}

static void a_group_has_each_address_of_its_ring_once(void **)
{
    add("web", "10.0.0.1:80");
    add("web", "[::ffff:10.0.0.1]:81");
    add("web", "[2001:db8::1]:80");
    add("web", "10.0.0.2");
    add("web", "web.example:80");
    put("web", "10.0.0.3:80", 10, RF_MEMBER_FAILED);
    put("web", "10.0.0.4:80", 0, RF_MEMBER_DRAINING);
    EXPECT("web.regfast", a, "OK; 10.0.0.1; 10.0.0.2");
    EXPECT("wEb.RegFast", aaaa, "OK; 2001:db8::1");
    EXPECT("web.regfast", any, "OK; 10.0.0.1; 2001:db8::1; 10.0.0.2");
    EXPECT("web.regfast", txt, "OK; regfast SOA");
    EXPECT("web.regfast", cname, "OK; regfast SOA");
}

static void each_member_comes_first_equally_often(void **)
{
    put("web", "10.0.0.9:80", 10, RF_MEMBER_FAILED);
    add("web", "10.0.0.1:80");
    add("web", "10.0.0.2:80");
    for (; context.random < 6; context.random++) {
        EXPECT("web.regfast", a,
               context.random % 2 ? "OK; 10.0.0.2; 10.0.0.1" : "OK; 10.0.0.1; 10.0.0.2");
    }
}

static void services_have_weights_and_targets_that_resolve(void **)
{
    put("web", "10.0.0.1:80", 3000, RF_MEMBER_ALIVE);
    add("web", "10.0.0.1:80");
    add("web", "[::1]:81");
    add("web", "Web.Example.:82");
    add("web", "10.0.0.2");
    const char *names[] = {"web.regfast", "_web._tcp.regfast", "_web._udp.regfast"};
    for (; context.random < 3; context.random++) {
        EXPECT(
            names[context.random], srv,
            "OK; 0 63000 80 10-0-0-1-80.by-ip.regfast; 0 210 81 0-0-0-0-0-0-0-1-81.by-ip.regfast; "
            "0 210 82 web.example; "
            "10-0-0-1-80.by-ip.regfast 10.0.0.1; 0-0-0-0-0-0-0-1-81.by-ip.regfast ::1");
    }
    EXPECT("10-0-0-1-80.by-ip.regfast", a, "OK; 10.0.0.1");
    EXPECT("10-0-0-1-80.by-ip.regfast", aaaa, "OK; regfast SOA");
    EXPECT("0-0-0-0-0-0-0-1-81.by-ip.regfast", aaaa, "OK; ::1");
    EXPECT("10-0-0-256-80.by-ip.regfast", a, "NXDOMAIN; regfast SOA");
}

static void a_host_name_is_an_alias(void **)
{
    add("db", "db.example:5432");
    add("long", NAME_253);
    EXPECT("alice.db.regfast", aaaa, "OK; db.example");
    EXPECT("alice._db._tcp.regfast", srv, "OK; 0 10 5432 db.example");
    EXPECT("_db._tcp.regfast", a, "OK; regfast SOA");
    EXPECT("long.regfast", a, "OK; " NAME_253);
    add("db", "other.example:5432");
    EXPECT("db.regfast", a, "OK; db.example");
}

static void an_addr_without_a_host_has_no_record(void **)
{
    const char *addrs[] = {
        "http://10.0.0.1:80", "unix:/run/web", ":80", "0.0.0.0:80", "a..b:80", ".:80", "a=b:80",
        (LABEL_60 "abcd:80"), (NAME_253 "j")};
    for (size_t i = 0; i < RF_COUNTOF(addrs); i++) {
        add("web", addrs[i]);
        EXPECT("web.regfast", a, "OK; regfast SOA");
        EXPECT("web.regfast", srv, "OK; regfast SOA");
    }
}

static void a_group_whose_name_is_no_label_gets_one(void **)
{
    add("Shop/API.v2", "10.0.0.1:80");
    add(LABEL_60 "abcdef", "10.0.0.2:80");
    EXPECT("alice.shop-api-v2.regfast", a, "OK; 10.0.0.1");
    EXPECT(LABEL_60 "abc.regfast", a, "OK; 10.0.0.2");
    EXPECT("shop-api-v.regfast", a, "NXDOMAIN; regfast SOA");
    EXPECT("shop-api-v22.regfast", a, "NXDOMAIN; regfast SOA");
    add("shop.api.v2", "10.0.0.3:80");
    EXPECT("shop-api-v2.regfast", a, "NXDOMAIN; regfast SOA");
    add("shop-api-v2", "10.0.0.4:80");
    EXPECT("shop-api-v2.regfast", a, "OK; 10.0.0.4");
}

static void an_empty_group_does_not_answer_with_the_members_of_another(void **)
{
    add("shop.staging", "10.0.0.1:80");
    put("Shop.staging", "10.0.0.2:80", 10, RF_MEMBER_LEFT);
    EXPECT("alice.shop-staging.regfast", a, "NXDOMAIN; regfast SOA");
    put("shop-staging", "10.0.0.3:80", 10, RF_MEMBER_LEFT);
    EXPECT("alice.shop-staging.regfast", a, "NXDOMAIN; regfast SOA");
}

static void other_names_are_empty_unknown_or_refused(void **)
{
    add("web", "10.0.0.1:80");
    put("gone", "10.0.0.2:80", 10, RF_MEMBER_FAILED);
    EXPECT("regfast", soa, "OK; SOA");
    EXPECT("regfast", a, "OK; regfast SOA");
    EXPECT("_tcp.regfast", a, "OK; regfast SOA");
    EXPECT("by-ip.regfast", a, "OK; regfast SOA");
    const char *unknown[] = {
        "db.regfast",       "gone.regfast",          "a.gone.regfast",
        "a=b.web.regfast",  "a.b.web.regfast",       "_._tcp.regfast",
        "web._tcp.regfast", "a.b._web._tcp.regfast", "_grpclb._tcp.web.regfast",
        "a.by-ip.regfast"};
    for (size_t i = 0; i < RF_COUNTOF(unknown); i++) {
        EXPECT(unknown[i], srv, "NXDOMAIN; regfast SOA");
        assert_int_equal(requests_with_code(&counters.requests, RF_CODE_NOT_FOUND), i + 1);
    }
    EXPECT(".", ns, "REFUSED");
    EXPECT("web.regfast.example", a, "REFUSED");
    EXPECT(NAME_253, a, "REFUSED");
    EXPECT("regfast", axfr, "REFUSED");
    assert_int_equal(requests_with_code(&counters.requests, RF_CODE_UNIMPLEMENTED), 4);
}

static void a_registry_that_cannot_know_denies_no_group(void **)
{
    EXPECT("web.regfast", a, "SERVFAIL");
    add("web", "10.0.0.1:80");
    put("gone", "10.0.0.2:80", 10, RF_MEMBER_FAILED);
    for (enum rf_cluster_state cluster_state = RF_CLUSTER_STALE;
         cluster_state <= RF_CLUSTER_UNAVAILABLE; cluster_state++) {
        rf_member_table_set_freshness(table, rf_freshness_of(cluster_state));
        EXPECT("web.regfast", a,
               cluster_state == RF_CLUSTER_UNAVAILABLE ? "SERVFAIL" : "OK; 10.0.0.1");
        EXPECT("db.regfast", a, "SERVFAIL");
        EXPECT("gone.regfast", a, "SERVFAIL");
    }
    assert_int_equal(requests_with_code(&counters.requests, RF_CODE_UNAVAILABLE), 6);
    rf_member_table_set_freshness(table, rf_freshness_of(RF_CLUSTER_ALONE));
    EXPECT("web.regfast", a, "OK; 10.0.0.1");
}

static void a_large_group_fills_the_size_that_the_client_allows(void **)
{
    add_many("web", 5000);
    expect_count("web.regfast", ns_t_a, 30, true);
    expect_count("_web._tcp.regfast", ns_t_srv, 9, true);
    edns_size = 1;
    expect_count("web.regfast", ns_t_a, 29, true);
    edns_size = 1232;
    expect_count("web.regfast", ns_t_a, 74, true);
    expect_count("_web._tcp.regfast", ns_t_srv, 24, true);
    edns_size = UINT16_MAX;
    expect_count("web.regfast", ns_t_a, 74, true);
    expect_count("_web._tcp.regfast", ns_t_srv, 24, true);
    context.transport = RF_DNS_TCP;
    expect_count("web.regfast", ns_t_a, 4093, false);
    expect_count("_web._tcp.regfast", ns_t_srv, 1336, false);
    expect_count("web.regfast", ns_t_aaaa, 0, false);
    assert_int_equal(rf_counter_get(&counters.dns_replies_truncated), 9);
}

static void a_group_is_parsed_once_for_each_version(void **)
{
    add_many("web", 100);
    for (int i = 0; i < 3; i++) {
        add("other", "10.0.0.1:80");
        expect_count("web.regfast", ns_t_aaaa, 0, false);
        expect_count("web.regfast", ns_t_a, 30, true);
    }
    assert_int_equal(cache.builds_count, 1);
    add("web", "[2001:db8::1]:80");
    EXPECT("web.regfast", aaaa, "OK; 2001:db8::1");
    assert_int_equal(cache.builds_count, 2);
    assert_int_equal(cache.by_name.count, 1);
}

static void random_name(struct rf_random *random, const char *bytes, char name[5])
{
    memset(name, 0, 5);
    for (uint64_t i = 1 + rf_random_below(random, 4); i-- > 0;) {
        name[i] = bytes[rf_random_below(random, strlen(bytes))];
    }
}

static size_t count_with_label(const char *label)
{
    size_t count = 0;
    for (size_t i = 0; i < catalog->groups_count; i++) {
        char made[5] = "";
        const char *name = rf_catalog_group_at(catalog, i)->name;
        for (size_t at = 0; name[at] != '\0'; at++) {
            made[at] = (char)(strchr(" ./~", name[at]) != nullptr ? '-' : tolower(name[at]));
        }
        count += strcmp(made, label) == 0;
    }
    return count;
}

static void the_search_for_a_label_finds_what_a_full_scan_finds(void **)
{
    struct rf_random random = {.state = 1};
    char name[5];
    for (int i = 0; i < 400; i++) {
        random_name(&random, "aAzZ0_- ./~", name);
        add(name, "10.0.0.1:80");
    }
    ask("regfast", ns_t_a);
    for (int i = 0; i < 2000; i++) {
        const struct rf_group *group;
        random_name(&random, "az0_-b", name);
        const size_t count =
            rf_catalog_group(catalog, name, strlen(name)) != nullptr ? 1 : count_with_label(name);
        assert_int_equal(rf_dns_find_group(catalog, nullptr, name, &group), MIN(count, 2));
    }
}

static void missing_addresses_of_targets_are_no_truncation(void **)
{
    add_many("web", 9);
    expect_count("_web._tcp.regfast", ns_t_srv, 9, false);
    assert_int_equal(ns_msg_count(reply, ns_s_ar), 2);
}

static void wrong_queries_get_an_error_or_no_reply(void **)
{
    static const struct {
        size_t at;
        uint8_t value;
        const char *reply;
    } changes[] = {
        {2, 0x80, "no reply"}, /* it is a reply */
        {2, 5 << 3, "NOTIMP"}, /* UPDATE */
        {5, 2, "FORMERR"},     /* two questions */
        {11, 2, "FORMERR"},    /* a record is missing */
        {12, 0xc0, "FORMERR"}, /* a pointer in the question */
        {28, 3, "REFUSED"},    /* the class CHAOS */
        {39, 1, "FORMERR"},    /* EDNS goes beyond the end */
    };
    add("web", "10.0.0.1:80");
    edns_size = 1232;
    for (size_t i = 0; i < RF_COUNTOF(changes); i++) {
        EXPECT("web.regfast", a, "OK; 10.0.0.1");
        query[changes[i].at] = changes[i].value;
        assert_string_equal(answer(), changes[i].reply);
    }
    ask("web.regfast", ns_t_a);
    while (query_size-- > 0) {
        assert_string_equal(answer(), query_size < NS_HFIXEDSZ ? "no reply" : "FORMERR");
    }
    assert_int_equal(requests_with_code(&counters.requests, RF_CODE_INVALID_ARGUMENT), 5 + 40);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

static void only_changed_addresses_are_parsed_again(void **)
{
    struct rf_member member = {.id = "a",
                               .group = "web",
                               .addr = "[2001:db8::f0:a]:80",
                               .weight = 1,
                               .has_weight = true,
                               .state = RF_MEMBER_ALIVE};
    add("web", "not an address");
    add_many("web", 20);
    assert_int_equal(rf_member_table_put(table, &member, nullptr), 1);
    EXPECT("web.regfast", aaaa, "OK; 2001:db8::f0:a");
    assert_int_equal(cache.parsed_count, 22);

    member.load = 5;
    assert_int_equal(rf_member_table_put(table, &member, nullptr), 1);
    EXPECT("web.regfast", aaaa, "OK; 2001:db8::f0:a");
    assert_int_equal(cache.builds_count, 1);

    member.addr = "[2001:db8::2]:80";
    assert_int_equal(rf_member_table_put(table, &member, nullptr), 1);
    EXPECT("web.regfast", aaaa, "OK; 2001:db8::2");
    assert_int_equal(cache.parsed_count, 22 + 2); /* the invalid address is tried again */
}

static void services_from_reused_addresses_equal_fresh_ones(void **)
{
    static const char *const addrs[] = {"10.0.0.1:80",        "10.0.0.1:81",    "10.0.0.2",
                                        "[2001:db8::f0:a]:1", "example.org:80", "?"};
    struct rf_random random = {.state = 1};
    edns_size = 1232;
    for (int round = 0; round < 500; round++) {
        const char id[] = {(char)('a' + rf_random_below(&random, 5)), '\0'};
        const char *addr = addrs[rf_random_below(&random, 6)];
        const uint32_t weight = (uint32_t)rf_random_below(&random, 4);
        if (weight == 0) {
            rf_member_table_remove(table, "web", id);
        } else {
            sample_put(table, "web", id, addr, weight, RF_MEMBER_ALIVE);
        }
        struct rf_dns_cache empty = {};
        context.cache = &empty;
        char *fresh = strdup(ask("_web._tcp.regfast", ns_t_srv));
        rf_dns_cache_fini(&empty);
        context.cache = &cache;
        if (rf_random_below(&random, 2) == 0) {
            EXPECT("_web._tcp.regfast", srv, fresh);
        }
        free(fresh);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_group_has_each_address_of_its_ring_once),
        TEST(each_member_comes_first_equally_often),
        TEST(services_have_weights_and_targets_that_resolve),
        TEST(a_host_name_is_an_alias),
        TEST(an_addr_without_a_host_has_no_record),
        TEST(a_group_whose_name_is_no_label_gets_one),
        TEST(an_empty_group_does_not_answer_with_the_members_of_another),
        TEST(other_names_are_empty_unknown_or_refused),
        TEST(a_registry_that_cannot_know_denies_no_group),
        TEST(a_large_group_fills_the_size_that_the_client_allows),
        TEST(a_group_is_parsed_once_for_each_version),
        TEST(the_search_for_a_label_finds_what_a_full_scan_finds),
        TEST(missing_addresses_of_targets_are_no_truncation),
        TEST(wrong_queries_get_an_error_or_no_reply),
        TEST(only_changed_addresses_are_parsed_again),
        TEST(services_from_reused_addresses_equal_fresh_ones),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
