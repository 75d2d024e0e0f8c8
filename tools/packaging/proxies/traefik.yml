# For /etc/traefik/, with traefik-rooms.yml. Needs Traefik 3.7.
entryPoints:
  web:
    address: :80
  regfast: # forwardAuth and the HTTP provider take one address, so they reach the registries through this one
    address: 127.0.0.1:9797
    forwardedHeaders: {trustedIPs: [127.0.0.1], notAppendXForwardedFor: true} # or X-Forwarded-Uri is lost
  again:
    address: 127.0.0.1:9796
    forwardedHeaders: {trustedIPs: [127.0.0.1], notAppendXForwardedFor: true}
providers:
  providersThrottleDuration: 100ms
  file:
    filename: /etc/traefik/traefik-rooms.yml
  http:
    endpoint: http://127.0.0.1:9797/v1/sd/traefik?group=rooms
    pollInterval: 200ms
