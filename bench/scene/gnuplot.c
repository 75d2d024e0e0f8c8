/* SPDX-License-Identifier: MIT */
#include "bench/scene/gnuplot.h"

#include <errno.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "bench/scene/process.h"

static int fail_file(const char *path, struct rf_error *err)
{
    return rf_error_set(err, -errno, "-plot %s: %s", path, rf_strerror(-errno));
}

int rf_bench_gnuplot_check(const char *path, struct rf_error *err)
{
    if (!rf_bench_is_in_path("gnuplot")) {
        return rf_error_set(err, -ENOENT,
                            "-plot needs gnuplot, which is not in PATH: install it (apt install "
                            "gnuplot-nox)");
    }
    FILE *file = fopen(path, "ae");
    if (file == NULL) {
        return fail_file(path, err);
    }
    (void)fclose(file); /* nothing was written */
    return 0;
}

static int run(const char *script, int script_fd, int image_fd, struct rf_error *err)
{
    if (script_fd < 0 || image_fd < 0 ||
        dprintf(script_fd, "set output '/proc/self/fd/%d'\n%s", image_fd, script) < 0) {
        return rf_error_set(err, -errno, "-plot: temporary file: %s", rf_strerror(-errno));
    }
    char script_path[32];
    (void)snprintf(script_path, sizeof(script_path), "/proc/self/fd/%d", script_fd);
    const char *const argv[] = {"gnuplot", "--default-settings", script_path, NULL};
    int code = rf_bench_process_run(argv, err);
    return code < 0 ? rf_error_prefix(err, code, "-plot: gnuplot") : 0;
}

static int save(int image_fd, const char *path, struct rf_error *err)
{
    FILE *file = fopen(path, "we");
    if (file == NULL) {
        return fail_file(path, err);
    }
    char block[BUFSIZ];
    ssize_t size;
    while ((size = read(image_fd, block, sizeof(block))) > 0) {
        (void)fwrite(block, 1, (size_t)size, file); /* the stream's error flag tells */
    }
    const bool has_failed = size < 0 || ferror(file) != 0;
    return fclose(file) != 0 || has_failed ? fail_file(path, err) : 0;
}

/* gnuplot inherits two files in memory. We write the real one, so that its name needs no quoting
 * and a full disk is reported. */
int rf_bench_gnuplot_draw(const char *script, const char *path, struct rf_error *err)
{
    const int script_fd = memfd_create("script", 0);
    const int image_fd = memfd_create("image", 0);
    int code = run(script, script_fd, image_fd, err);
    if (code == 0) {
        code = save(image_fd, path, err);
    }
    if (script_fd >= 0) {
        (void)close(script_fd);
    }
    if (image_fd >= 0) {
        (void)close(image_fd);
    }
    return code;
}
