# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# archive.sh - archives whose bytes depend only on the names and contents of their files.

# reproducible_tar ARGUMENT...
reproducible_tar()
{
    tar --format=gnu --sort=name --numeric-owner --owner=0 --group=0 --mode=u+w,go=rX,a-s \
        --mtime="@$SOURCE_DATE_EPOCH" "$@"
}

# archive FILE_NAME DIRECTORY MEMBER...: adds a compressed archive to the release.
archive()
{
    reproducible_tar -C "$2" -c "${@:3}" | gzip --no-name >"$RF_OUTPUT/$1"
}
