/* SPDX-License-Identifier: MIT
 *
 * isolate.c - keeps a static program from loading the shared libraries of the system it runs on.
 *
 * The configuration files of glibc and OpenSSL can name modules. Those modules were built for the
 * system's libraries, and can crash a program that brings its own.
 */
#include <nss.h>
#include <openssl/crypto.h>

/* Both calls fail only when memory is short. The first lookup or encryption then reports it. */
__attribute__((constructor)) static void isolate(void)
{
    /* glibc has these two sources built in since 2.34: /etc/hosts, and /etc/resolv.conf. */
    (void)__nss_configure_lookup("hosts", "files dns");
    (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, nullptr);
}
