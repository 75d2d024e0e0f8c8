# SPDX-License-Identifier: MIT
# A registry, a router and three members of client/examples/counter.py; see docs/install.md.
# Nothing here has TLS or tokens, so the ports are published only on 127.0.0.1.
# No service has depends_on: Compose would recreate it with the registry, and the members would lose their counts.
name: regfast

x-image: &image
  image: regfast-dev
  pull_policy: never # The service `registry` builds it.

x-counter: &counter
  <<: *image
  environment:
    HANDOVER_SECRET: ${HANDOVER_SECRET:-only-for-this-example}
  stop_grace_period: 60s # A member hands its counts over before it exits.

services:
  registry:
    <<: *image
    build:
      context: ../..
      dockerfile: tools/packaging/Dockerfile
    command: registry -id registry -allow-leases -http-hosts registry -data-dir /var/lib/regfast
    ports: ["127.0.0.1:9800:9800"]
    volumes: ["registry:/var/lib/regfast"]

  router:
    <<: *image
    command: regfast-proxy router -registries registry:9800 -group counters -key segment=1 -listen :8000
    ports: ["127.0.0.1:8000:8000"]

  counter-1:
    <<: *counter
    command: python3 counter.py counter-1 counter-1:8080 registry:9800

  counter-2:
    <<: *counter
    command: python3 counter.py counter-2 counter-2:8080 registry:9800

  counter-3:
    <<: *counter
    command: python3 counter.py counter-3 counter-3:8080 registry:9800

volumes:
  registry:
