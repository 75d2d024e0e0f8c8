/* SPDX-License-Identifier: MIT */
#include "core/encoding/base64.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/param.h>

#include <openssl/evp.h>

#include "core/base/assert.h"

void rf_base64_encode(const void *data, size_t size, char *ret_text)
{
    RF_ASSERT(size <= INT_MAX / 2);
    (void)EVP_EncodeBlock((unsigned char *)ret_text, data, (int)size); /* it cannot fail */
}

int rf_base64_decode(const char *text, size_t text_size, void *ret_data, size_t ret_size_max)
{
    if (text_size % 4 != 0 || text_size > INT_MAX) {
        return -EINVAL;
    }
    size_t padding = 0;
    while (padding < 2 && padding < text_size && text[text_size - 1 - padding] == '=') {
        padding++;
    }
    const size_t size = text_size / 4 * 3 - padding;
    if (size > ret_size_max) {
        return -ENOBUFS;
    }
    /* libcrypto accepts '=' anywhere, skips surrounding white space, and always writes three
     * bytes per group. */
    if (memchr(text, '=', text_size - padding) != nullptr) {
        return -EINVAL;
    }
    for (size_t used = 0; used < size; used += 3, text += 4) {
        uint8_t group[3];
        if (EVP_DecodeBlock(group, (const unsigned char *)text, 4) < 1) {
            return -EINVAL;
        }
        memcpy((uint8_t *)ret_data + used, group, MIN(size - used, 3));
    }
    return (int)size;
}
