/* SPDX-License-Identifier: MIT */
#include "bench/report/report.h"

#include <errno.h>
#include <math.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/base/error.h"

constexpr int QUANTILES_PER_DECADE = 12;
constexpr int QUANTILE_DECADES = 5; /* to the 99.999th percentile */

static json_t *number_if(bool is_known, double value)
{
    return is_known && isfinite(value) ? json_real(value) : json_null();
}

static json_t *kib_if(bool is_known, uint64_t size)
{
    return is_known ? json_integer((json_int_t)(size / 1024)) : json_null();
}

double rf_bench_quantile_us(const struct rf_histogram *latencies, uint32_t ppm)
{
    return (double)rf_histogram_quantile_ns(latencies, ppm) / 1000;
}

/* The array ends where the number of samples does not support the next quantile. */
static json_t *quantiles_json(const struct rf_histogram *latencies)
{
    json_t *array = json_array();
    for (int step = 0; step <= QUANTILES_PER_DECADE * QUANTILE_DECADES; step++) {
        const double inverse = pow(10, (double)step / QUANTILES_PER_DECADE); /* 1 / (1 - p) */
        if (inverse > (double)rf_histogram_count(latencies) * 1.000001) {
            break;
        }
        const uint32_t ppm = (uint32_t)lround(RF_HISTOGRAM_PPM * (1 - 1 / inverse));
        if (json_array_append_new(array, json_real(rf_bench_quantile_us(latencies, ppm))) < 0) {
            json_decref(array);
            return nullptr;
        }
    }
    return array;
}

static json_t *us_if(bool is_known, uint64_t ns)
{
    return number_if(is_known, (double)ns / 1000);
}

static json_t *seconds_json(const struct bench_result *result)
{
    json_t *array = json_array();
    for (uint32_t i = 0; i < result->seconds_count; i++) {
        const struct bench_second *second = &result->seconds[i];
        const double duration_s = (double)second->duration_ns / 1e9;
        /* clang-format off */
        (void)json_array_append_new(array, json_pack(
            "{s:f, s:f, s:o, s:o}",
            "end_s", i + duration_s,
            "requests_per_second", (double)second->answered / duration_s,
            "p99_us", us_if(second->max_ns > 0, second->p99_ns),
            "max_us", us_if(second->max_ns > 0, second->max_ns)));
        /* clang-format on */
    }
    return array;
}

/* Whether the replies kept up with the rate. They may lag by a round trip, by one request, and by a
 * pause of the scheduler. In a very short run, that hides the difference. */
static json_t *sustained_json(const struct bench_result *result)
{
    static const double duration_min_s = 0.25;
    static const double pause_s = 0.05;
    static const double tolerance = 0.02;
    const double duration_s = (double)result->duration_ns / 1e9;
    if (result->unsent > 0) {
        return json_false();
    }
    if (result->rate <= 0 || duration_s < duration_min_s) {
        return json_null();
    }
    if (result->depth_limited > 0 && result->depth_limited >= result->requests) {
        return json_false(); /* the backlog has lasted for the whole run */
    }
    const double lag_s = duration_s * (1 - result->requests_per_second / result->rate);
    const double usual_s = (double)result->round_trip_ns / 1e9 + 1 / result->rate + pause_s;
    return json_boolean(lag_s <= usual_s + tolerance * duration_s);
}

json_t *rf_bench_result_json(const struct bench_result *result)
{
    const struct rf_histogram *latencies = result->latencies;
    const struct bench_idle *idle = &result->idle;
    const bool is_tls = result->tls[0] != '\0', has_idle = idle->connections > 0;
    const double growth = (double)idle->with_size - (double)idle->before_size;
    /* clang-format off */
    return json_pack(
        "{s:s+, s:s?, s:i, s:i, s:i, s:i, s:s, s:b, s:o,"
        " s:o, s:f, s:I, s:I, s:I, s:I, s:I, s:I,"
        " s:f, s:f, s:f, s:f, s:f, s:f, s:f, s:f,"
        " s:o, s:o, s:i, s:o, s:o, s:o, s:s?,"
        " s:s?, s:b, s:o, s:o, s:o, s:o, s:I, s:I, s:o, s:o}",
        "name", result->name, is_tls ? "-tls" : "",
        "engine", result->engine,
        "connections", (int)result->connections,
        "depth", (int)result->depth,
        "threads", (int)result->threads,
        "keys_per_request", (int)result->keys_per_request,
        "client_engine", result->client_engine,
        "busy_poll", (int)result->busy_poll,
        "rate", number_if(result->rate > 0, result->rate),

        "requests_per_second", number_if(true, result->requests_per_second),
        "duration_s", (double)result->duration_ns / 1e9,
        "requests", (json_int_t)result->requests,
        "bytes_sent", (json_int_t)result->bytes_sent,
        "bytes_received", (json_int_t)result->bytes_received,
        "checked", (json_int_t)result->checked,
        "skipped", (json_int_t)result->skipped,
        "errors", (json_int_t)result->errors,

        "min_us", (double)rf_histogram_min_ns(latencies) / 1000,
        "mean_us", (double)rf_histogram_mean_ns(latencies) / 1000,
        "p50_us", rf_bench_quantile_us(latencies, 500000),
        "p90_us", rf_bench_quantile_us(latencies, 900000),
        "p99_us", rf_bench_quantile_us(latencies, 990000),
        "p999_us", rf_bench_quantile_us(latencies, 999000),
        "p9999_us", rf_bench_quantile_us(latencies, 999900),
        "max_us", (double)rf_histogram_max_ns(latencies) / 1000,

        "requests_per_cpu_second", number_if(result->server_cpus > 0, result->requests_per_cpu_second),
        "server_cpus", number_if(result->server_cpus > 0, result->server_cpus),
        "idle_connections", (int)idle->connections,
        "idle_before_kib", kib_if(has_idle, idle->before_size),
        "idle_kib", kib_if(has_idle, idle->with_size),
        "idle_bytes_each", has_idle ? json_real(growth / idle->connections) : json_null(),
        "tls", is_tls ? result->tls : nullptr,

        "zone", result->zone,
        "spread", (int)result->spread,
        "sustained", sustained_json(result),
        "generator_delay_p99_us", us_if(result->rate > 0, result->generator_delay_p99_ns),
        "generator_delay_max_us", us_if(true, result->generator_delay_max_ns),
        "send_delay_max_us", us_if(result->rate > 0, result->send_delay_max_ns),
        "depth_limited", (json_int_t)result->depth_limited,
        "unsent", (json_int_t)result->unsent,
        "seconds", seconds_json(result),
        "quantiles_us", quantiles_json(latencies));
    /* clang-format on */
}

/* Returns 0 or a positive errno, as posix_spawn does. */
static int spawn_with_input(const char *const argv[], int input, pid_t *ret_pid)
{
    posix_spawn_file_actions_t actions;
    int error = posix_spawn_file_actions_init(&actions);
    if (error == 0) {
        error = posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO);
        if (error == 0) {
            error = posix_spawnp(ret_pid, argv[0], &actions, nullptr, (char *const *)argv, environ);
        }
        (void)posix_spawn_file_actions_destroy(&actions);
    }
    return error;
}

bool rf_bench_report_run(const char *script, const char *kind, const char *format, const char *plot,
                         const json_t *report)
{
    const char *const argv[] = {"python3", "-B", script, kind, format, plot, nullptr};
    const int input = memfd_create("report", MFD_CLOEXEC);
    const bool is_written = input >= 0 &&
                            (report == nullptr || json_dumpfd(report, input, 0) == 0) &&
                            lseek(input, 0, SEEK_SET) == 0;
    pid_t pid = -1;
    (void)fflush(stdout); /* the script writes to the same file */
    const int error = is_written ? spawn_with_input(argv, input, &pid) : errno;
    if (input >= 0) {
        (void)close(input);
    }
    if (error != 0) {
        fprintf(stderr,
                "regfast bench: python3: %s; reports need it in the PATH (apt install python3)\n",
                rf_strerror(-error));
        return false;
    }
    int status = 0;
    return waitpid(pid, &status, 0) == pid && status == 0;
}
