# SPDX-License-Identifier: MIT
# An image for development, with the programs, regfast-proxy and the Python package. Build it in the root of a clone:
#
#     docker build -t regfast-dev -f tools/packaging/Dockerfile .
ARG BASE=debian:13-slim
ARG MICROMAMBA=docker.io/mambaorg/micromamba:2

FROM $MICROMAMBA AS micromamba

FROM $BASE AS build
COPY --from=micromamba /bin/micromamba /usr/bin/
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates golang-go \
    binutils libc6-dev ninja-build pkgconf scdoc protobuf-compiler protobuf-c-compiler libprotobuf-c-dev \
    libck-dev libcurl4-openssl-dev libinih-dev libjansson-dev libmimalloc-dev libnghttp2-dev libssl-dev \
    liburing-dev libxxhash-dev zlib1g-dev
WORKDIR /src
COPY tools/install-toolchain tools/common.sh tools/toolchain.sh tools/
RUN tools/install-toolchain /opt/toolchain && micromamba clean --yes --quiet --force-pkgs-dirs
ENV PATH=/opt/toolchain/bin:$PATH
COPY . .
RUN cmake -B build -G Ninja && cmake --build build && cmake --install build --strip
RUN /opt/toolchain/python/bin/python3 -m venv /opt/venv && /opt/venv/bin/pip install './client/python[map]' uvicorn
# Debian's Go is too old for the proxy, so it fetches the newest patch of Go 1.27.
RUN version=$(go list -m -f '{{.Version}}' go@1.27) && \
    GOTOOLCHAIN=go$version CGO_ENABLED=0 GOBIN=/usr/local/bin go install -C client/go/cmd/regfast-proxy

FROM $BASE
COPY --from=build /usr/local /usr/local
COPY --from=build /opt/toolchain/python /opt/toolchain/python
COPY --from=build /opt/venv /opt/venv
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates \
    libck0t64 libcurl4t64 libinih1 libjansson4 libmimalloc3 libnghttp2-14 libprotobuf-c1 liburing2 libxxhash0 && \
    rm -r /var/lib/apt/lists/* && ldconfig && install -d -o 65532 -g 65532 -m 700 /var/lib/regfast
ENV PATH=/opt/venv/bin:/usr/local/bin:/usr/bin
WORKDIR /usr/local/share/doc/regfast/client/examples
USER 65532:65532
CMD ["registry", "-addr", ":9800", "-data-dir", "/var/lib/regfast"]
