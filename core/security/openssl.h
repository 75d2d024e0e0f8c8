/* SPDX-License-Identifier: MIT
 *
 * openssl.h - keeps OpenSSL from being used after its cleanup.
 *
 * Before version 4, OpenSSL frees its state in an exit handler, while our threads still run and a
 * later handler may want to leave a group. So that handler is turned off when this code is loaded.
 * That is too late if the program has used OpenSSL by then, and a program can also call
 * OPENSSL_cleanup itself. The cleanup then waits for our calls, and later ones are not made.
 */
#pragma once

/*
 * Declares the bool `name`. If it is true, OpenSSL may be called until the end of the enclosing
 * block, which must not wait for anything. Otherwise not even its objects may be freed. Blocks may
 * nest.
 */
#define RF_HOLD_OPENSSL(name) \
    const bool name __attribute__((cleanup(rf_openssl_release))) = rf_openssl_hold()

bool rf_openssl_hold(void);
void rf_openssl_release(const bool *is_held);
