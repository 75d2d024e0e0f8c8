# SPDX-License-Identifier: MIT
# The image of kubernetes.yaml. docs/operations/kubernetes.md has the commands that build it.
ARG PROXY_IMAGE
FROM $PROXY_IMAGE AS proxy

FROM scratch
COPY server /server
# These two lines work with any base image, because regfast-proxy is a static program.
COPY --from=proxy /usr/bin/regfast-proxy /usr/bin/
ENTRYPOINT ["/usr/bin/regfast-proxy"]
