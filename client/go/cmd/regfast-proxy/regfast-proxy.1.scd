regfast-proxy(1)

# NAME

regfast-proxy - shard an HTTP or WebSocket server by key

# SYNOPSIS

*regfast-proxy* *router* *-group* _GROUP_ *-key* _SOURCE_ *-listen* _HOST:PORT_ [_OPTION_]...

*regfast-proxy* *sidecar* *-group* _GROUP_ *-key* _SOURCE_ *-mode* _MODE_ *-addr* _HOST:PORT_ *-port* _PORT_ *-secret-file* _FILE_ [_OPTION_]... -- _PROGRAM_ [_ARGUMENT_]...

*regfast-proxy* *-help* | *-version*

# DESCRIPTION

A *router* sends each request to the owner of its key. It keeps routing while the registries are down. A server without
state to hand over needs only a router and *regfast run*.

A *sidecar* starts a server, and is a member of the group on its behalf. When a key moves, it closes the key's WebSockets
and streams, and waits for the replies to requests that may write.
It then waits until the server has unloaded the key, or takes the key's state along.
On SIGTERM or SIGINT it hands all keys over, and then stops the program. If either process dies, so does the other.

With *-mode* move, the server lists its keys at _/.regfast/keys_. With *-mode* carry, it also answers GET, PUT and DELETE
at _/.regfast/state_. _docs/reference/regfast-proxy.md_ describes these hooks.

# OPTIONS

*-body-buffer* _BYTES_
	Bytes of a request's body that are kept, to repeat it or to find its key. Default: 1048576.

*-ca* _FILE_
	File with the registries' CA certificates, or the word system. Default: REGFAST\_CA.

*-drain* _DURATION_
	Time for which requests are still accepted after a signal to stop. Default: 2s.

*-grace* _DURATION_
	Time that requests get to end after the drain. If it is given, a sidecar then kills a program that has not exited
	within the same time. Default: 5s.

*-group* _GROUP_
	The group of the servers.

*-key* _SOURCE_
	Source of a request's key: query=NAME, header=NAME, cookie=NAME, segment=N or json=FIELD. A router also takes url or
	chat. Append &missing=any to let any member serve requests without a key.

*-listen* _HOST:PORT_
	HOST:PORT for requests. Default for a sidecar: *-addr*.

*-max-connections* _N_
	Limit on open requests, beyond which they get 503, and on idle connections. Default: 10000 for a router, and 20000
	for a sidecar, or as many as the descriptors and local ports allow.

*-member-ca* _FILE_
	File with the CAs of the members' certificates, which must name the group. Turns on TLS toward the members. It may
	be replaced at any time.

*-no-discovery*
	Use only the given registries, and not those that they advertise.

*-registries* _HOST:PORT,..._
	Registries to contact, as HOST:PORT,.... May be repeated. Default: REGFAST\_REGISTRIES, or 127.0.0.1:9800.

*-s* _HOST:PORT,..._
	Short for *-registries* HOST:PORT,....

*-server-name* _NAME_
	Name in the registries' certificate. Default: REGFAST\_SERVER\_NAME.

*-status-addr* _HOST:PORT_
	HOST:PORT for /readyz and /metrics. Default: none.

*-timeout* _DURATION_
	Time limit for a reply to begin, and for a transfer that makes no progress. Default: 1m.

*-tls-cert* _FILE_
	File with the certificate chain for *-listen*. It may be replaced at any time.

*-tls-key* _FILE_
	File with the private key of *-tls-cert*.

*-token-file* _FILE_
	File with the token. Default: REGFAST\_TOKEN\_FILE.

*-trusted-headers* _NAMES_
	Names of further headers that are kept only from *-trusted-proxies*, with commas.

*-trusted-proxies* _NETWORKS_
	Networks whose forwarding headers are kept, with commas, or none. Default: none for a router, and the private
	networks for a sidecar.

# OPTIONS OF A SIDECAR

*-addr* _HOST:PORT_
	HOST:PORT at which routers and other sidecars reach this one. An empty host means this host.

*-check* _CHECK_
	Health check: tcp, a URL (http or https), a shell command, or none. Default: tcp.

*-check-fall* _N_
	Consecutive failed checks that make the member unhealthy. Default: 3.

*-check-interval* _DURATION_
	Interval between health checks. It is halved while a failure is being confirmed. Default: 1s.

*-check-rise* _N_
	Consecutive passed checks that make an unhealthy member healthy again. Default: 1.

*-check-timeout* _DURATION_
	Time after which a health check counts as failed. Default: 2.5s.

*-close-grace* _DURATION_
	Time that the member stays listed after a crash, in whole seconds.

*-delay* _DURATION_
	Minimum time between the end of a key's last request and its move. Default: 1s with *-mode* delay, and 100ms with
	*-mode* move.

*-handover-timeout* _DURATION_
	Time limit for a handover without progress. Use the same in the whole group. Default: 10s.

*-id* _ID_
	Member id. Default: HOSTNAME-PORT, with the port of *-addr*.

*-meta* _KEY=VALUE_
	Metadata of the member, as KEY=VALUE. May be repeated.

*-mode* _MODE_
	Mode of a handover, which is required: move waits until the server has unloaded a key, carry takes its state along,
	and delay only waits.

*-placement* _PLACEMENT_
	Placement of the group: v2 or crc32. Default: that of the registries.

*-port* _PORT_
	Port of 127.0.0.1 on which the server listens.

*-rebalance*
	Give keys away while this member has more than its share of the load.

*-secret-file* _FILE_
	File with the group's handover secret, of 16 to 1024 bytes; required. A second line is accepted too.

*-stop-signal* _SIGNAL_
	The signal that stops the program, such as USR1. Default: the one that was received.

*-ttl* _DURATION_
	Time until the member expires without a renewal, in whole seconds. Default: 30s.

*-weight* _N_
	Relative share of the keys, 1 to 65535. Default: that of the placement, usually 1000.

*-zone* _NAME_
	Short for *-meta* zone=NAME.

# EXIT STATUS

A sidecar exits with the status of its program, or with 128 plus the number of the signal that has ended it. Otherwise:

*0*
	Success.

*1*
	The handover was incomplete, so state may be lost. Standard error has the reason.

*2*
	Usage error, or an unreadable file.

*125*
	A port is in use, or the registration was refused.

*126*, *127*
	The program cannot be executed, or was not found.

# EXAMPLE

```
(umask 077; openssl rand -hex 32 >docs.secret)
regfast-proxy sidecar -group docs -key query=room -mode move \\
    -secret-file docs.secret -addr :8201 -port 8101 -- node server.mjs 8101
regfast-proxy router -group docs -key query=room -listen :8000
```

# SEE ALSO

*regfast*(1), *registry*(1), and _docs/guides/existing-servers.md_ in the package regfast.
