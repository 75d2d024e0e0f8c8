/* SPDX-License-Identifier: MIT */
#include "core/os/text_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

static int fail(int code, struct rf_error *err)
{
    return rf_error_set(err, code, "%s", rf_strerror(code));
}

/* Applies the rules of the header to `text`, which a NUL follows, in place. */
static int accept_text(char *text, size_t *size, struct rf_error *err)
{
    if (strlen(text) != *size) {
        return rf_error_set(
            err, -EILSEQ,
            "not UTF-8 text: it contains a NUL byte, as UTF-16 does. Save it as UTF-8");
    }
    char *kept = text;
    for (const char *line = text, *end; *line != '\0'; line = end) {
        if (strncmp(line, BYTE_ORDER_MARK, strlen(BYTE_ORDER_MARK)) == 0) {
            line += strlen(BYTE_ORDER_MARK);
        }
        for (end = line; *(end += strcspn(end, "\r\n")) == '\r'; end++) {
            /* White space follows a CR where sed has appended words to a line. */
            if (strchr(" \t\r\n", end[1]) == nullptr) {
                return rf_error_set(err, -EILSEQ,
                                    "a line ends with a carriage return (CR) alone. Save the file "
                                    "with LF or CRLF line ends");
            }
        }
        end += *end == '\n';
        memmove(kept, line, (size_t)(end - line));
        kept += end - line;
    }
    explicit_bzero(kept, (size_t)(text + *size - kept)); /* the rest may repeat a secret */
    *size = (size_t)(kept - text);
    return 0;
}

static int read_open(int fd, size_t size_max, struct rf_slice *ret_contents, struct rf_error *err)
{
    struct stat status;
    if (fstat(fd, &status) < 0) {
        return fail(-errno, err);
    }
    if (!S_ISREG(status.st_mode)) {
        return rf_error_set(err, -EINVAL, "not a regular file");
    }
    if ((uint64_t)status.st_size > size_max) {
        return rf_error_set(err, RF_ELIMIT, "%lld bytes, allowed %zu", (long long)status.st_size,
                            size_max);
    }
    char *text = calloc(1, (size_t)status.st_size + 1);
    if (text == nullptr) {
        return fail(-ENOMEM, err);
    }
    size_t size = 0;
    ssize_t got;
    do {
        got = read(fd, text + size, (size_t)status.st_size - size);
        size += got > 0 ? (size_t)got : 0;
    } while (got > 0 || (got < 0 && errno == EINTR));
    int code = got < 0 ? fail(-errno, err) : accept_text(text, &size, err);
    if (code == 0 && strspn(text, " \t\r\n") == size) {
        code = rf_error_set(err, -EINVAL, "the file is empty");
    }
    if (code < 0) {
        rf_text_file_free(rf_slice(text, size));
        return code;
    }
    *ret_contents = rf_slice(text, size);
    return 0;
}

int rf_text_file_read(const char *path, size_t size_max, struct rf_slice *ret_contents,
                      struct rf_error *err)
{
    /* O_NONBLOCK: opening a FIFO would wait for a writer. */
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
    if (fd < 0) {
        return fail(-errno, err);
    }
    const int code = read_open(fd, size_max, ret_contents, err);
    (void)close(fd);
    return code;
}

void rf_text_file_free(struct rf_slice contents)
{
    if (contents.data != nullptr) {
        explicit_bzero((void *)contents.data, contents.size);
        free((void *)contents.data);
    }
}

int rf_lines_next(struct rf_lines *lines, struct rf_error *err)
{
    char *text = lines->text;
    const size_t capacity = lines->size_max + RF_LINE_EXTRA_SIZE - 1;
    size_t size = 0;
    int byte = 0;
    while (size < capacity && (byte = getc_unlocked(lines->file)) != EOF && byte != '\n') {
        text[size++] = (char)byte;
    }
    text[size] = '\0';
    lines->number++;
    if (byte == EOF && ferror(lines->file)) {
        return fail(-errno, err);
    }
    const bool is_cut = size == capacity;
    const int code = accept_text(text, &size, err);
    if (code < 0) {
        return code;
    }
    if (byte == EOF && size == 0) {
        lines->number--;
        return 0;
    }
    while (size > 0 && text[size - 1] == '\r') {
        text[--size] = '\0';
    }
    lines->size = size;
    return is_cut || size > lines->size_max
               ? rf_error_set(err, RF_ELIMIT, "line of more than %zu bytes", lines->size_max)
               : 1;
}
