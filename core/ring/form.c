/* SPDX-License-Identifier: MIT
 *
 * form.c - selects the instruction set of searches and scans.
 */
#include "core/ring/search.h"

static bool has_form(enum rf_ring_form form)
{
#if RF_RING_HAS_X86
    if (form == RF_RING_AVX2) {
        return __builtin_cpu_supports("avx2"); /* also checks kernel support */
    }
    return form != RF_RING_NEON;
#elif defined(__aarch64__)
    return form <= RF_RING_NEON;
#else
    return form == RF_RING_SCALAR;
#endif
}

enum rf_ring_form rf_ring_form_best(void)
{
    enum rf_ring_form form = RF_RING_AVX2;
    while (!has_form(form)) {
        form--;
    }
    return form;
}

const char *rf_ring_form_name(enum rf_ring_form form)
{
    static const char *const names[] = {"scalar", "neon", "sse2", "avx2"};
    return names[form];
}

enum rf_ring_form rf_ring_form(const struct rf_ring *ring)
{
    return ring->form;
}

bool rf_ring_force_form(struct rf_ring *ring, enum rf_ring_form form)
{
    if (!has_form(form)) {
        return false;
    }
    ring->form = form;
    return true;
}
