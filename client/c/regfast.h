/* SPDX-License-Identifier: MIT
 *
 * regfast.h - look up the server that owns a key.
 *
 * A group of servers shares a workload, and each server holds part of the data: sessions, shards or
 * cached objects. A regfast registry tracks which servers are running, and maps each key to one of
 * them.
 *
 *     struct regfast_client *client;
 *     struct regfast_owner owner;
 *     char error[REGFAST_ERROR_SIZE];
 *     if (regfast_open("10.0.0.1:9800,10.0.0.2:9800", NULL, &client, error, sizeof(error)) < 0) {
 *         errx(1, "%s", error);
 *     }
 *     if (regfast_match(client, "web", "alice", 5, &owner, error, sizeof(error)) == 0) {
 *         printf("%s at %s\n", owner.id, owner.addr);
 *     }
 *     regfast_close(client);
 *
 * When a server stops, its keys move to the others, and all other keys stay in place. Registries
 * that see the same members give the same answers.
 *
 * Terms used in these pages:
 *
 *     key       what you look up: any bytes, such as a user name
 *     member    one service instance, with an id and an address
 *     group     the members of one service, such as "web"
 *     ring      the consistent hash ring of a group; only members in the ring own keys
 *     owner     the member to which a key is mapped
 *     registry  the server that tracks members and answers lookups
 *     gossip    the protocol by which registries and members discover and monitor each other
 *     cluster   all registries and members connected by gossip
 *     weight    a member with twice the weight owns twice as many keys
 *     version   a counter that a registry increments when a group changes
 *     digest    a checksum of a group: equal digests mean equal answers
 *
 * Errors: Functions return 0 or a count on success. On failure they return -errno or a negative
 * REGFAST_E... code, and leave the output parameters, whose names begin with `ret_`, unchanged.
 * Each function that creates a handle or talks to the cluster also writes a message to `errbuf`,
 * which may be NULL. For the others, such as local lookups, regfast_strerror describes the code.
 * Each function lists its codes, and regfast_strerror defines the sets that several of them share.
 * Threads: Use a client or a registration from one thread at a time, unless the client has the
 * option `background`. Different clients are independent. No function is a cancellation point:
 * pthread_cancel(3) takes effect at the thread's next cancellation point after the call has
 * returned. So call pthread_testcancel(3) in a loop that calls only this library. Asynchronous
 * cancellation is not supported.
 * Process: The library does not print, exit, install signal handlers or raise SIGPIPE. Its threads
 * block all signals. A `background` client has one thread, a registration has a few, and each
 * registry's name has at most one for DNS, which can outlive regfast_close. A client has three
 * descriptors, and briefly more while it resolves, connects or reads a changing list. All are
 * closed on exec. Fork handlers are installed at first use, and so after those of your allocator.
 * You may call exit(3) with open handles, and leave a group in an exit handler. For that, loading
 * the library turns off the exit handler of OpenSSL 3, after which CRYPTO_set_mem_functions fails.
 * If the program has used OpenSSL before it loads the library, register your handler after that
 * use: once OpenSSL is cleaned up, calls that need it fail. dlclose(3) does not unload the
 * library. A plugin that contains libregfast.a needs `-Wl,-z,nodelete`, which pkg-config and CMake
 * add.
 * Fork: A forked child may use a client without `background`, which then gets its own connection.
 * The child may close all inherited descriptors, as a daemon does. Watches, readers, trackers,
 * registrations and `background` clients stay with the parent: in the child their functions fail
 * with REGFAST_EFORKED, so no lookup answers from a copy that is no longer updated. The child may
 * free them, which does not affect the parent, and create its own; see regfast_watch_after_fork.
 * A fork waits until the library's threads hold no lock of OpenSSL; your own threads should not be
 * in a call with TLS.
 * Environment: REGFAST_CA, REGFAST_SERVER_NAME and REGFAST_TOKEN_FILE are the defaults for TLS and
 * the token; see regfast_open. A set-user-ID program ignores them.
 * Linking: Use `pkg-config --cflags --libs regfast`, or CMake's `find_package(Regfast)` with the
 * target `Regfast::regfast`. For libregfast.a use `pkg-config --static --libs regfast`, or the
 * target `Regfast::regfast_static`; it also needs Concurrency Kit, xxHash, OpenSSL and zlib
 * (Debian: libck-dev, libxxhash-dev, libssl-dev, zlib1g-dev).
 * Compatibility: A program keeps working with newer versions of the library that have the same
 * soname. Until 1.0, each minor release has its own soname, for which you rebuild the program. If
 * a struct has the field `size`, it may grow: set that to the size of the struct, and unused
 * fields to 0. Structs that the library allocates may grow too, and are reached through pointers,
 * also in lists. Expect enum values and error codes that this header does not have.
 */
#ifndef REGFAST_H
#define REGFAST_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
/* Some functions have the name of a struct, for which g++ warns of a hidden constructor. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wshadow"
extern "C" {
#endif

/* tools/api/pages makes section 3 of the manual from these headers. "---- PAGE: what it is ----"
 * begins a page. A comment describes the declaration below it, or the struct member before it.
 * Lines that begin with "Errors:", "Ownership:" and the like, or with "Returns", begin a part of
 * the description. Errors are codes with their reasons, separated by ";". A shared set of errors
 * comes first. The programs in client/examples are the examples. */

#define REGFAST_API __attribute__((visibility("default")))

enum {
    REGFAST_ERROR_SIZE = 256,     /* an errbuf of this size holds any message */
    REGFAST_NAME_SIZE = 256,      /* maximum size of an id, group name or addr, with its NUL */
    REGFAST_KEY_SIZE_MAX = 65264, /* maximum size of a key in bytes; a key may be empty */
    REGFAST_OWNERS_MAX = 1024,    /* maximum count for regfast_owners */
};

/* Each header may use those before it. */
/* clang-format off */
#include "regfast/connection.h"
#include "regfast/match.h"
#include "regfast/lists.h"
#include "regfast/watch.h"
#include "regfast/local.h"
#include "regfast/load.h"
#include "regfast/register.h"
#include "regfast/handover.h"
#include "regfast/exclusive.h"
#include "regfast/rebalance.h"
#include "regfast/error.h"
/* clang-format on */

#ifdef __cplusplus
}
#pragma GCC diagnostic pop
#endif

#endif
