# SPDX-License-Identifier: MIT
# A registry, a router and three members of client/examples/counter.py; see docs/install.md.
# Nothing here has TLS or tokens, so the ports are published only on 127.0.0.1.
# No service has depends_on: Compose would recreate it with the registry, and all members would stop at once.
name: regfast

x-image: &image
  image: regfast-dev
  pull_policy: never # The service `registry` builds it.

x-counter: &counter
  <<: *image
  # As process 1, a member would ignore a SIGTERM during its start, and be killed later with all counts in its memory.
  # So a shell passes the signal on. Unlike `init: true`, it needs no program on the host.
  entrypoint:
    - sh
    - -c
    - |
      stop() {
        kill $$!
        wait $$!
        exit $$?
      }
      trap stop TERM
      "$$@" &
      wait $$!
    - sh
  environment:
    HANDOVER_SECRET: ${HANDOVER_SECRET:-only-for-this-example}
  volumes: ["counts:/var/lib/regfast"] # The members save their counts here when all of them stop.
  stop_grace_period: 60s # A member hands its counts over, or saves them, before it exits.

services:
  registry:
    <<: *image
    build:
      context: ../..
      dockerfile: tools/packaging/Dockerfile
    # Members that stop without a registry mark their counts as in doubt. So the registry gets its SIGTERM only when
    # they have left, or after 15 seconds.
    entrypoint:
      - sh
      - -c
      - |
        has_members() {
          case $$(regfast members counters) in *alive* | *draining*) true ;; *) false ;; esac
        }
        stop() {
          (sleep 15; kill $$registry) &
          while has_members; do sleep 0.2; done 2>/dev/null
          kill $$registry 2>/dev/null
          wait $$registry
          exit
        }
        trap stop TERM
        "$$@" &
        registry=$$!
        wait $$registry
      - sh
    stop_grace_period: 30s
    command: registry -id registry -addr :9800 -allow-leases -http-hosts registry -data-dir /var/lib/regfast
    ports: ["127.0.0.1:9800:9800"]
    volumes: ["registry:/var/lib/regfast"]

  router:
    <<: *image
    command: regfast-proxy router -registries registry:9800 -group counters -key segment=1 -listen :8000
    ports: ["127.0.0.1:8000:8000"]

  counter-1:
    <<: *counter
    command: python3 counter.py counter-1 counter-1:8080 registry:9800 /var/lib/regfast

  counter-2:
    <<: *counter
    command: python3 counter.py counter-2 counter-2:8080 registry:9800 /var/lib/regfast

  counter-3:
    <<: *counter
    command: python3 counter.py counter-3 counter-3:8080 registry:9800 /var/lib/regfast

volumes:
  registry:
  counts:
