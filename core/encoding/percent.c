/* SPDX-License-Identifier: MIT */
#include "core/encoding/percent.h"

#include <string.h>

char *rf_percent_encode(char *ret_text, struct rf_slice text, const char *kept)
{
    for (size_t i = 0; i < text.size; i++) {
        const uint8_t c = text.data[i];
        const bool is_letter = (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
        if (is_letter || (c >= '0' && c <= '9') || (c != '\0' && strchr(kept, c) != nullptr)) {
            *ret_text++ = (char)c;
        } else {
            *ret_text++ = '%';
            *ret_text++ = "0123456789ABCDEF"[c >> 4];
            *ret_text++ = "0123456789ABCDEF"[c & 15];
        }
    }
    *ret_text = '\0';
    return ret_text;
}
