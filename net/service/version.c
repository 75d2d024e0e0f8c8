/* SPDX-License-Identifier: MIT */
#include "net/service/version.h"

#include <ctype.h>

#include "core/encoding/digits.h"
#include "net/base/scan.h"

const char *rf_version_format(struct rf_version version, char text[RF_VERSION_TEXT_SIZE])
{
    *rf_hex(text, version.instance, 16) = '-';
    (void)rf_decimal(text + 17, version.number);
    return text;
}

/* A proxy that compresses a reply appends the coding to its ETag: "-gzip", "-br", ";gzip". */
static bool is_end_of_tag(struct rf_slice rest, bool is_quoted)
{
    if (rf_scan_skip(&rest, "-") || rf_scan_skip(&rest, ";")) {
        const uint8_t *bytes = rest.data;
        size_t size = 0;
        while (size < rest.size && (isalnum(bytes[size]) || bytes[size] == '-')) {
            size++;
        }
        rest = rf_slice(bytes + size, rest.size - size);
    }
    return rf_scan_is(rest, is_quoted ? "\"" : "");
}

bool rf_version_parse(struct rf_slice text, struct rf_version *ret_version)
{
    struct rf_version version;
    const bool is_quoted = rf_scan_skip(&text, "\"") || rf_scan_skip(&text, "W/\"");
    if (!rf_scan_number(&text, 16, &version.instance) || !rf_scan_skip(&text, "-") ||
        !rf_scan_number(&text, 10, &version.number) || !is_end_of_tag(text, is_quoted)) {
        return false;
    }
    *ret_version = version;
    return true;
}
