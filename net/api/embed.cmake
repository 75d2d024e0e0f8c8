# SPDX-License-Identifier: MIT
# cmake -DNAME=symbol -DFROM=file -DTO=file.c -P embed.cmake: a file's bytes as C.
file(READ ${FROM} hex HEX)
string(REGEX REPLACE ".." "0x\\0," bytes "${hex}")
file(WRITE ${TO} "#include \"core/wire/wire.h\"
static const unsigned char bytes[] = {${bytes}};
const struct rf_slice ${NAME} = {bytes, sizeof(bytes)};
")
