# Sends each request to the owner of ?room= in the group rooms.
bootstrap_extensions:
- name: envoy.bootstrap.internal_listener
  typed_config: {"@type": type.googleapis.com/envoy.extensions.bootstrap.internal_listener.v3.InternalListener}
static_resources:
  listeners:
  - address: {socket_address: {address: 0.0.0.0, port_value: 80}}
    filter_chains:
    - filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: rooms
          use_remote_address: true
          upgrade_configs: [{upgrade_type: websocket}]
          early_header_mutation_extensions:
          - name: routing-headers
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.http.early_header_mutation.header_mutation.v3.HeaderMutation
              mutations:
              - remove_on_match:
                  key_matcher: {safe_regex: {regex: "regfast-(id|addr|next|zone|is-owner|member)|forwarded|x-forwarded-.*|x-real-ip|x-envoy-.*"}}
              - append: {header: {key: x-forwarded-host, value: "%REQ(:authority)%"}}
          route_config:
            response_headers_to_remove: [regfast-misdirected]
            virtual_hosts:
            - name: rooms
              domains: ["*"]
              routes:
              # The endpoint of the exclusive handover is only for members.
              - match: {safe_regex: {regex: '\C*/([.]regfast|regfast[.]v1[.]Handover)[/;]\C*'}}
                direct_response: {status: 404}
              - match: {prefix: /}
                route: {cluster: attempts, timeout: 0s}
              retry_policy:
                retry_on: retriable-headers
                retriable_headers: [{name: regfast-misdirected, present_match: true}]
                num_retries: 8
                retry_back_off: {base_interval: 0.025s, max_interval: 0.5s}
          http_filters:
          - &router
            name: router
            typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
  - name: attempts # a retry runs no filter again, so each attempt passes through here for its lookup
    internal_listener: {}
    filter_chains:
    - filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: attempts
          upgrade_configs: [{upgrade_type: websocket}]
          route_config:
            virtual_hosts:
            - {name: rooms, domains: ["*"], routes: [{match: {prefix: /}, route: {cluster: owner, timeout: 0s}}]}
          http_filters:
          - name: current-lookup
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
              failure_mode_allow: true # continues with the next filter
              allowed_headers: &key-headers
                patterns:
                - {exact: x-forwarded-for}
                - {exact: x-forwarded-host}
                #header - {exact: X-Room, ignore_case: true}
                #cookie - {exact: cookie}
              http_service:
                server_uri: &lookups {uri: regfast, cluster: lookups, timeout: 3s}
                path_prefix: /v1/route/rooms/query=room/uri
                authorization_response: &response
                  dynamic_metadata_from_headers: {patterns: [{exact: regfast-addr}]}
                  # Another process at the owner's address refuses a request with this name.
                  allowed_upstream_headers: {patterns: [{exact: regfast-member}]}
          - name: stale-lookup # runs if no registry has a current answer
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
              filter_enabled_metadata:
                {filter: envoy.filters.http.ext_authz, path: [{key: regfast-addr}], value: {present_match: true}, invert: true}
              status_on_error: {code: ServiceUnavailable}
              allowed_headers: *key-headers
              http_service:
                server_uri: *lookups
                path_prefix: /v1/route/rooms/query=room&allow=stale/uri
                authorization_response: *response
          - name: refusals # a retry policy cannot test both the status and a header
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
              default_source_code:
                inline_string: |
                  function envoy_on_response(response)
                    local headers = response:headers()
                    if headers:get(":status") == "421" and headers:get("regfast-misdirected") == "1" then
                      headers:replace(":status", "503")
                      headers:replace("retry-after", "1")
                    else
                      headers:remove("regfast-misdirected")
                    end
                  end
          - *router
  - name: lookups # ext_authz cannot replace the client's Host, so the lookups pass through here
    internal_listener: {}
    filter_chains:
    - filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: lookups
          http_filters: [*router]
          route_config:
            request_headers_to_add:
            - header: {key: authorization, value: "Bearer %ENVIRONMENT(REGFAST_TOKEN)%"}
              append_action: OVERWRITE_IF_EXISTS_OR_ADD
            virtual_hosts:
            - name: lookups
              domains: ["*"]
              routes:
              - match: {safe_regex: {regex: '/v1/route/[^/]+/[^/]+&allow=stale\C*'}}
                route: {cluster: live-registries, host_rewrite_literal: localhost}
              - match: {prefix: /v1/route/}
                route: {cluster: current-registries, host_rewrite_literal: localhost}
              retry_policy:
                retry_on: 5xx
                num_retries: 3
                per_try_timeout: 0.5s
                retry_back_off: {base_interval: 0.001s}
                host_selection_retry_max_attempts: 3
                retry_host_predicate:
                - name: another-registry
                  typed_config: {"@type": type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate}
  clusters:
  - name: owner
    type: ORIGINAL_DST
    lb_policy: CLUSTER_PROVIDED
    connect_timeout: 2s
    original_dst_lb_config: {metadata_key: {key: envoy.filters.http.ext_authz, path: [{key: regfast-addr}]}}
    # By default Envoy allows 1024 requests and 3 retries at a time.
    circuit_breakers: &limits
      thresholds: [{max_connections: 100000, max_pending_requests: 100000, max_requests: 100000, max_retries: 100000}]
  - name: attempts
    load_assignment:
      cluster_name: attempts
      endpoints: [{lb_endpoints: [{endpoint: {address: {envoy_internal_address: {server_listener_name: attempts}}}}]}]
    circuit_breakers: *limits
  - name: lookups
    load_assignment:
      cluster_name: lookups
      endpoints: [{lb_endpoints: [{endpoint: {address: {envoy_internal_address: {server_listener_name: lookups}}}}]}]
    circuit_breakers: *limits
  - name: current-registries
    load_assignment: &registries
      cluster_name: registries
      endpoints:
      - lb_endpoints:
        - endpoint: {address: {socket_address: {address: 10.0.0.1, port_value: 9800}}}
        - endpoint: {address: {socket_address: {address: 10.0.0.2, port_value: 9800}}}
        - endpoint: {address: {socket_address: {address: 10.0.0.3, port_value: 9800}}}
    connect_timeout: 0.5s
    circuit_breakers: *limits
    common_lb_config: {healthy_panic_threshold: {value: 0}}
    health_checks:
    - {http_health_check: {path: "/readyz?require=current"}, interval: 1s, no_traffic_interval: 1s, timeout: 0.9s,
       healthy_threshold: 1, unhealthy_threshold: 2}
    #secure transport_socket: &tls
    #secure   name: tls
    #secure   typed_config:
    #secure     "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
    #secure     common_tls_context:
    #secure       tls_params: {tls_maximum_protocol_version: TLSv1_3}
    #secure       validation_context:
    #secure         trusted_ca: {filename: /etc/regfast/ca.pem}
    #secure         match_typed_subject_alt_names: [{san_type: DNS, matcher: {exact: registry-group.regfast}}]
  - name: live-registries
    load_assignment: *registries
    connect_timeout: 0.5s
    circuit_breakers: *limits
    common_lb_config: {healthy_panic_threshold: {value: 1}} # tries all if none passes its check
    health_checks:
    - {http_health_check: {path: /livez}, interval: 1s, no_traffic_interval: 1s, timeout: 0.9s,
       healthy_threshold: 1, unhealthy_threshold: 2}
    #secure transport_socket: *tls
