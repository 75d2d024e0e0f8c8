# SPDX-License-Identifier: MIT
"""One channel of grpcio. ../channels.py describes the input and the output."""

import json
import os
import sys
import threading
from base64 import b64decode, b64encode
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc

CALLS_MAX = 1000  # at the same time
output_lock = threading.Lock()


def write(**fields):
    with output_lock:
        print(json.dumps(fields), flush=True)


def dial(settings):
    target = "ipv4:" + ",".join(settings["addrs"])
    options = [("grpc.lb_policy_name", settings["policy"]), ("grpc.enable_http_proxy", 0)]
    if settings.get("ca_file"):
        options.append(("grpc.ssl_target_name_override", settings["name"]))
        return grpc.secure_channel(
            target, grpc.ssl_channel_credentials(Path(settings["ca_file"]).read_bytes()), options
        )
    if settings.get("tls"):
        return grpc.secure_channel(target, grpc.ssl_channel_credentials(), options)
    return grpc.insecure_channel(target, options)


def run(channel, metadata, call):
    requests = map(b64decode, call["requests"])
    timeout = call["timeout_ms"] / 1000
    try:
        if call["stream"]:
            replies = result = channel.stream_stream(call["method"])(requests, timeout, metadata)
        else:
            *replies, result = channel.unary_unary(call["method"]).with_call(next(requests), timeout, metadata)
        for reply in replies:
            write(id=call["id"], reply=b64encode(reply).decode())
    except grpc.RpcError as error:
        result = error
    write(
        id=call["id"],
        code=result.code().value[0],
        text=result.details() or "",
        stale="regfast-stale" in dict(result.initial_metadata() or ()),
    )


def main():
    settings = json.loads(sys.argv[1])
    channel = dial(settings)
    token_file = settings.get("token_file")
    metadata = token_file and [("authorization", "Bearer " + Path(token_file).read_text().strip())]
    pool = ThreadPoolExecutor(CALLS_MAX)
    for line in sys.stdin:
        pool.submit(run, channel, metadata, json.loads(line)).add_done_callback(
            lambda done: done.result()
        )  # prints a bug
    os._exit(0)  # open streams would keep their threads alive


main()
