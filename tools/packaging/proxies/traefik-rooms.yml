# Sends each request to the owner of ?room= in the group rooms.
http:
  routers:
    # The endpoint of the exclusive handover is only for members.
    handover:
      entryPoints: [web]
      rule: PathRegexp(`/([.]regfast|regfast[.]v1[.]Handover)[/;]`)
      priority: 1000000
      middlewares: [reply-404]
      service: noop@internal
    rooms:
      entryPoints: [web]
      rule: PathPrefix(`/`)
      middlewares: [hide-refusal, routing-headers, rooms-owner]
    rooms-stale: # no registry has a current answer
      parentRefs: [rooms]
      rule: PathPrefix(`/`)
      priority: 1
      middlewares: [rooms-stale-owner]
    regfast: # the parent of the members' routers, which /v1/sd/traefik supplies
      parentRefs: [rooms, rooms-stale, again]
      rule: HeaderRegexp(`Regfast-Addr`, `.`)
    # A new address has no router until the next poll. Its requests enter Traefik again until it has one.
    new-address:
      parentRefs: [regfast]
      rule: PathPrefix(`/`)
      priority: 1
      middlewares: [mark-again, retry-510]
      service: again
    again:
      entryPoints: [again]
      rule: PathPrefix(`/`)
    still-new:
      parentRefs: [regfast]
      rule: Header(`Regfast-Again`, `1`)
      priority: 2
      middlewares: [pause, reply-510]
      service: noop@internal
    current-lookups:
      entryPoints: [regfast]
      rule: PathPrefix(`/v1/route/`) && !Query(`allow`, `stale`)
      middlewares: [lookup-headers, continue-without-owner, lookup-retry]
      service: current-registries
    stale-lookups:
      entryPoints: [regfast]
      rule: PathPrefix(`/v1/route/`) && Query(`allow`, `stale`)
      middlewares: [lookup-headers, lookup-retry]
      service: live-registries
    polls:
      entryPoints: [regfast]
      rule: Path(`/v1/sd/traefik`)
      middlewares: [lookup-headers, lookup-retry]
      service: registries
  middlewares:
    rooms-owner:
      forwardAuth:
        address: http://127.0.0.1:9797/v1/route/rooms?query=room
        authRequestHeaders: &key-headers # an empty list would pass all
          - X-Forwarded-Uri
          #header - X-Room
          #cookie - Cookie
        # Another process at the owner's address refuses a request with the owner's name.
        authResponseHeaders: [Regfast-Addr, Regfast-Member]
        trustForwardHeader: false
        maxResponseBodySize: 4096
    rooms-stale-owner:
      forwardAuth:
        address: http://127.0.0.1:9797/v1/route/rooms?query=room&allow=stale
        authRequestHeaders: *key-headers
        authResponseHeaders: [Regfast-Addr, Regfast-Member]
        trustForwardHeader: false
        maxResponseBodySize: 4096
    routing-headers: # Traefik itself replaces X-Forwarded-* and X-Real-IP
      headers:
        customRequestHeaders: {Forwarded: "", Regfast-Id: "", Regfast-Addr: "", Regfast-Next: "",
                               Regfast-Zone: "", Regfast-Is-Owner: "", Regfast-Member: "", Regfast-Again: ""}
    continue-without-owner:
      errors: {status: ["502-504"], statusRewrites: {"502-504": 200}, service: noop@internal}
    mark-again:
      headers: {customRequestHeaders: {Regfast-Again: "1"}}
    hide-refusal:
      errors: {status: ["421", "510"], statusRewrites: {"421": 503, "510": 503}, service: noop@internal}
    reply-404:
      ipAllowList: {sourceRange: [0.0.0.0/32], rejectStatusCode: 404}
    reply-510: # an obsolete status, so that no reply of a member causes a retry
      ipAllowList: {sourceRange: [0.0.0.0/32], rejectStatusCode: 510}
    pause: # it spaces the attempts of retry-510 evenly
      retry: {attempts: 2, initialInterval: 150ms, status: ["510"], retryNonIdempotentMethod: true}
    retry-510: # without the last option, Traefik can turn a 510 into a 200
      retry: {attempts: 20, status: ["510"], retryNonIdempotentMethod: true, disableRetryOnNetworkError: true}
    lookup-headers:
      headers:
        customRequestHeaders:
          Authorization: 'Bearer {{ env "REGFAST_TOKEN" }}'
    lookup-retry:
      retry: {attempts: 6, status: ["502-504"]}
  services:
    again:
      loadBalancer:
        servers: [{url: "http://127.0.0.1:9796"}]
        responseForwarding: {flushInterval: 1h} # a flush would turn a 510 into a 200; streams are not delayed
    registries:
      failover: {service: current-registries, fallback: live-registries}
    current-registries:
      loadBalancer:
        servers: &registries
          - url: http://10.0.0.1:9800
          - url: http://10.0.0.2:9800
          - url: http://10.0.0.3:9800
        passHostHeader: false
        serversTransport: registries
        healthCheck: {path: "/readyz?require=current", interval: 1s, timeout: 900ms}
    live-registries:
      loadBalancer:
        servers: *registries
        passHostHeader: false
        serversTransport: registries
        healthCheck: {path: /livez, interval: 1s, timeout: 900ms}
  serversTransports:
    registries:
      forwardingTimeouts: {dialTimeout: 500ms, responseHeaderTimeout: 500ms}
      disableHTTP2: true
      #secure rootCAs: [/etc/regfast/ca.pem]
      #secure serverName: registry-group.regfast
#certificate tls: {stores: {default: {defaultCertificate: {certFile: /etc/traefik/cert.pem, keyFile: /etc/traefik/key.pem}}}}
