/* SPDX-License-Identifier: MIT
 *
 * own_network.h - runs a test program in a private network namespace.
 */
#pragma once

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#define IN_NAMESPACE "RF_IN_NAMESPACE"

/* Commands for network(): a device that is up; an address of it. */
#define DEVICE(name)                                                                           \
    "ip link add " name " type veth peer name far-" name " && ip link set far-" name " up && " \
    "ip link set " name " up && "
#define ADDRESS(device, address) "ip addr add " address " dev " device " && "

/* Call first in main. Re-executes the program in the namespace, or continues outside if that is not
 * permitted. */
static inline void own_network_enter(char **argv)
{
    if (getenv(IN_NAMESPACE) == nullptr && system("unshare -rn true 2>/dev/null") == 0) {
        (void)setenv(IN_NAMESPACE, "1", 1);
        (void)execlp("unshare", "unshare", "-rn", argv[0], (char *)nullptr);
    }
}

/* Changes the network, or skips the test. Each command ends with " && ". */
static inline void network(const char *commands)
{
    char line[1024];
    snprintf(line, sizeof(line), "%s true", commands);
    if (getenv(IN_NAMESPACE) == nullptr || system(line) != 0) {
        print_message("skipped: no network namespace, or no such devices in it\n");
        skip();
    }
}

/* Takes all devices but loopback away. */
static inline int own_network_clear(void **)
{
    return getenv(IN_NAMESPACE) == nullptr ? 0
                                           : system("for d in docker0 eth0; do ip link del $d "
                                                    "2>/dev/null; done; ip link set lo up");
}
