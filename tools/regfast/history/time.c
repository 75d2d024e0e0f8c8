/* SPDX-License-Identifier: MIT */
#include "tools/regfast/history/time.h"

#include <ctype.h>
#include <time.h>

#include "core/base/clock.h"
#include "core/base/duration.h"

/* Reads HH:MM[:SS[.FRACTION]]. Returns the rest, or NULL. */
static const char *parse_clock(const char *text, struct tm *time, unsigned *ret_ms)
{
    time->tm_sec = 0;
    const char *rest = strptime(text, "%H:%M", time);
    rest = rest != nullptr && *rest == ':' ? strptime(rest, ":%S", time) : rest;
    if (rest != nullptr && *rest == '.') {
        for (unsigned unit = 100; isdigit((unsigned char)*++rest); unit /= 10) {
            *ret_ms += unit * (unsigned)(*rest - '0');
        }
    }
    return rest;
}

/* `zone` is empty, Z or an offset. Returns -1 if it is invalid, or the month has no such day. */
static time_t to_seconds(struct tm time, const char *zone)
{
    struct tm offset = {};
    const char *rest = *zone != '\0' ? strptime(zone, "%z", &offset) : zone;
    const int day = time.tm_mday;
    time.tm_isdst = -1;
    const time_t seconds = *zone != '\0' ? timegm(&time) - offset.tm_gmtoff : mktime(&time);
    return rest != nullptr && *rest == '\0' && time.tm_mday == day ? seconds : -1;
}

bool rf_cli_parse_time(const char *text, uint64_t now_ms, uint64_t *ret_ms)
{
    uint64_t ago_ns;
    if (rf_duration_parse(text + (text[0] == '-'), &ago_ns, nullptr) == 0) {
        *ret_ms = now_ms - rf_earlier(now_ms, ago_ns / RF_MS);
        return true;
    }
    struct tm time = {};
    unsigned ms = 0;
    const char *rest = strptime(text, "%Y-%m-%d", &time);
    time_t seconds = -1;
    if (rest != nullptr && (*rest == 'T' || *rest == ' ') &&
        (rest = parse_clock(rest + 1, &time, &ms)) != nullptr) {
        seconds = to_seconds(time, rest);
    }
    /* In another zone it may be tomorrow already. */
    const time_t now = (time_t)(now_ms / 1000);
    for (time_t day = now + 86400; seconds < 0 && day >= now - 2 * (time_t)86400; day -= 86400) {
        ms = 0;
        rest = localtime_r(&day, &time) != nullptr ? parse_clock(text, &time, &ms) : nullptr;
        seconds = rest != nullptr ? to_seconds(time, rest) : -1;
        seconds = seconds <= now ? seconds : -1;
    }
    *ret_ms = (uint64_t)seconds * 1000 + ms;
    return seconds >= 0;
}
