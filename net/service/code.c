/* SPDX-License-Identifier: MIT */
#include "net/service/code.h"

#include <errno.h>

#include "core/base/error.h"

#define NAME(constant, name) name,

const char *rf_code_name(enum rf_code code)
{
    static const char *const names[] = {RF_CODES(NAME)};
    return names[code];
}

const char *rf_method_name(enum rf_method method)
{
    static const char *const names[] = {RF_METHODS(NAME)};
    return names[method];
}

const char *rf_via_name(enum rf_via via)
{
    static const char *const names[RF_VIAS_COUNT] = {"binary", "http", "grpc", "dns"};
    return names[via];
}

enum rf_code rf_code_of_error(int error)
{
    switch (error) {
    case -EINVAL:
    case RF_EMALFORMED:
        return RF_CODE_INVALID_ARGUMENT;
    case RF_ENOTFOUND:
        return RF_CODE_NOT_FOUND;
    case -EEXIST:
    case -EPERM:
        return RF_CODE_ALREADY_EXISTS;
    case -EIDRM:
        return RF_CODE_DELETED;
    case -ECANCELED:
        return RF_CODE_CANCELLED;
    case RF_EAUTH:
        return RF_CODE_UNAUTHENTICATED;
    case -EACCES:
        return RF_CODE_PERMISSION_DENIED;
    case -E2BIG:
        return RF_CODE_TOO_LARGE;
    case RF_ELIMIT:
        return RF_CODE_RESOURCE_EXHAUSTED;
    case -EISCONN:
        return RF_CODE_FAILED_PRECONDITION;
    case RF_EUNSUPPORTED:
        return RF_CODE_UNIMPLEMENTED;
    default:
        return RF_CODE_UNAVAILABLE;
    }
}
