registry(1)

# NAME

registry - service registry that maps keys to members by consistent hashing

# SYNOPSIS

*registry* [_OPTION_]...

# DESCRIPTION

The registry tracks the members of each group by gossip (the Serf protocol), and assigns every key, such as a user name,
to one member of a group. When a member joins or leaves, only its own keys move.

Clients connect to *-addr*, port 9800, which serves the binary protocol of *regfast*(3), HTTP, gRPC, _/metrics_ and the
web UI. Members and other registries gossip with *-bind*, port 7370.

# EXAMPLES

Start a registry on this host, register a service in a second terminal, and look up a key in a third:

```
registry
regfast run -group web -port 8081 -- python3 -m http.server 8081
regfast match web alice
```

A secured cluster of three. Create its files once, copy _cluster/registry_ to _/var/lib/regfast/secure_ on each host, and
run the same command on each:

```
regfast secure init cluster -hosts 10.0.0.1,10.0.0.2,10.0.0.3
regfast secure token cluster web 'read:*' register:web

registry -registries 10.0.0.1,10.0.0.2,10.0.0.3 \\
    -data-dir /var/lib/regfast -secure-dir /var/lib/regfast/secure
```

Make the pods of the Kubernetes Service _web_ a group, through a local proxy:

```
kubectl proxy &
registry -kubernetes http://127.0.0.1:8001 &
kubectl label service web regfast/group=web
regfast match web.default alice
```

# OPTIONS

Options take one dash or two. A DURATION needs a unit: 500ms, 30s, 5m, 1h. Options may also be set in the file of
*-config* and by variables such as *REGFAST_LOG_LEVEL*; see _docs/reference/configuration.md_.

; begin generated registry-options: edit tools/registry/config_options.c, then run tools/generate-reference

## Common options

*-registries*, *-s* HOST:PORT,...
	Join the cluster through these registries, by gossip or client address. A host without a port means the default ports.
	The list may include this registry. May be repeated. Default: REGFAST\_REGISTRIES, or else start a new cluster.

*-data-dir* DIR
	Directory for the admin socket, and for the members, drains and cluster size, which are used after a restart. Each
	registry needs its own. Created if its parent exists.

*-secure-dir* DIR
	Turn on TLS, tokens and gossip encryption with the files in this directory, which regfast secure init creates. SIGHUP
	reloads them.

*-addr* HOST:PORT
	Listen address for clients: binary protocol, HTTP and gRPC. Default: :9800, but 127.0.0.1:9800 if none of -addr, -bind,
	\-advertise, -bind-advertise, -registries and -secure-dir is given.

*-bind* HOST:PORT
	Listen address for gossip, UDP and TCP. Default: :7370, but 127.0.0.1:7370 if none of those options is given.

*-advertise* HOST:PORT
	Client address to advertise if it differs from -addr, as behind NAT or in a container.

*-bind-advertise* HOST:PORT
	Gossip address to advertise if it differs from -bind.

*-id* NAME
	Node name, unique in the cluster. Default: the host name and the gossip port.

## TLS and tokens

*-tls-cert* FILE
	Serve TLS on -addr with this certificate chain, in PEM format. It is reloaded when it changes. Default: cert.pem in
	\-secure-dir.

*-tls-key* FILE
	Private key of -tls-cert, in PEM format and without a passphrase. It is reloaded when it changes. Default: key.pem in
	\-secure-dir.

*-plaintext* MODE
	What a registry with TLS does with plaintext clients: refuse all requests except health checks, or allow them during a
	migration. SIGHUP reloads it. Default: refuse.

*-tokens-file* FILE
	Require the tokens in this file, and allow registration by lease as it grants. Needs a gossip key. SIGHUP reloads it.
	Default: tokens in -secure-dir.

## Gossip security

*-keyring-file* FILE
	Encrypt gossip with the keys in this file, a JSON array of base64 keys. SIGHUP reloads it. The first key encrypts, and
	all decrypt. The mode must be 0600. Default: keyring.json in -secure-dir.

*-gossip-encryption* STEP
	Turns on encryption in a running cluster: accept sends plaintext and accepts both, send encrypts and accepts both,
	require refuses plaintext. Finish each step on all nodes before the next. SIGHUP reloads it. Default: require.

*-label* NAME
	Cluster label. Gossip with a different label or with none is ignored. Serf agents send no label.

## Placement

*-placement* PLACEMENT
	Placement for members that do not specify one: v2, crc32 (the Go registry's), nginx, ketama, ring\_hash or haproxy. Must
	be the same on all registries. Default: v2, but a new registry exits if the cluster that it joins has another one.

## Clients

*-dns* HOST:PORT
	Listen address for DNS, UDP and TCP; the default port is 8600. Serves GROUP.regfast and KEY.GROUP.regfast. Default: DNS
	is off.

*-dns-max-records* N
	Maximum number of A, AAAA or SRV records in the answer for a group, for resolvers that fail on large answers. 0 sends
	all that fit. Default: 0.

*-max-ring-memory* SIZE
	Memory for the lookup tables of all groups, such as 512MiB or 2GiB. A table takes up to 13 bytes per point. In the
	placement v2 it only speeds up a busy group. The other placements need one, so with them use the same value on all
	registries. Default: 256MiB.

*-max-connections* N
	Maximum number of client connections. A further one replaces one without a token, or an idle one of the address that has
	the most, or is refused. SIGHUP reloads it. Default: 65536.

*-stall-timeout* DURATION
	Close a connection that leaves its replies unread for this long. Also the time to complete an HTTP or gRPC request, and
	a binary one while buffers are short. Default: 10s.

*-max-buffer-memory* SIZE
	Total memory for the buffers of slow clients. As it fills, readers are refused or closed. Each worker gets at least 8
	MiB. Default: 1GiB.

*-hot-key-text*
	Keep the text of hot keys in memory, and show it in regfast hot, but only on the admin socket. Keys may be secrets, such
	as login cookies.

*-allow-leases*
	Allow registration by lease without tokens. Anyone who can reach -addr can then add, change and remove leased members.

*-allow-local-checks*
	Let every client request health checks of loopback and link-local addresses, which reveals their open ports. Default:
	only clients on loopback.

*-http-hosts* NAME,...
	Host names accepted in the Host header of writes, and of reads if -addr is on loopback. IP addresses, localhost and
	\-advertise are always accepted. Requests with TLS or a token are not checked.

*-workers* N
	Number of worker threads. 0 means one per available CPU, but no more than the CPU quota of the cgroup, rounded up.
	Default: 0.

*-io* ENGINE
	I/O engine: uring, epoll or auto, which uses io\_uring where it is available and permitted. Default: auto.

*-busy-poll* DURATION
	How long a worker polls for the next request before it sleeps: a duration such as 50us, 0 for never, or adaptive to poll
	only under load. Polling lowers latency but occupies a CPU. SIGHUP reloads it. Default: adaptive, or 0 under a CPU
	quota.

## etcd

*-etcd* URL,...
	The etcd servers for -lease-store and -etcd-import. Each URL is http://HOST:PORT or https://HOST:PORT; the default port
	is 2379.

*-lease-store* STORE
	Where leases are kept: embedded in the registries, or in etcd, which adds fencing tokens. -etcd-import requires it; use
	embedded if the cluster has no -etcd yet. Changing the store needs a stop of all registries, and loses the leases and
	their drains, weights and pins. Default: etcd with -etcd, otherwise embedded.

*-etcd-prefix* PREFIX
	Store members and leases under PREFIX/. Must be the same on all registries. Default: regfast.

*-etcd-import* FORMAT:PREFIX
	Make groups of the services that a framework registers under PREFIX, without writing there. FORMAT is grpc, go-zero,
	kratos, kratos-http, kratos-grpc, kitex or go-micro. May be repeated.

*-etcd-ca-file* FILE
	Certificates that verify etcd, in PEM format. Default: the system's.

*-etcd-cert-file* FILE
	Client certificate for etcd, in PEM format. It is read for each connection.

*-etcd-key-file* FILE
	Private key of -etcd-cert-file, in PEM format and without a passphrase.

*-etcd-user* NAME
	Authenticate to etcd as this user.

*-etcd-password-file* FILE
	Password of -etcd-user. It is read for each authentication.

*-etcd-allow-plaintext-password*
	Send etcd's password to http URLs of other hosts too. Anyone on the path can then read it. Default: only to loopback
	addresses and localhost.

## Kubernetes

*-kubernetes* URL
	Make a group of each Kubernetes Service with the label regfast/group. Give the API server's URL, or in-cluster in a pod.
	Plain HTTP is allowed only on loopback, for kubectl proxy. Default: Kubernetes is not read.

*-kubernetes-namespaces* NAME,...
	Read only these namespaces, at most 64. A Role in each is then enough. Default: all namespaces, which needs a
	ClusterRole.

*-kubernetes-token-file* FILE
	Bearer token for the API server. It is read before each request. Default: the service account's with in-cluster,
	otherwise none.

*-kubernetes-ca-file* FILE
	Certificates that verify the API server, in PEM format. Default: the cluster's with in-cluster, otherwise the system's.

*-kubernetes-family* FAMILY
	Which addresses of the pods to use: ipv4 or ipv6. Must be the same on all registries. Default: the cluster's primary
	family with in-cluster, otherwise ipv4.

## Operation

*-host-probe-port* PORT
	Probe the hosts of leased members at this closed TCP port, such as 9, so that the members of a dead host fail in about 5
	s. All registries need it. 0: off. Default: 0.

*-cluster-size* N
	Number of registries from which a majority is counted. It applies to the entire cluster at each start. 0: the saved
	size, or else the registries in -registries. Default: 0.

*-config* FILE
	Configuration file with lines NAME = VALUE, or none. Variables such as REGFAST\_LOG\_LEVEL override the file, and the
	command line overrides both. Default: /etc/regfast/registry.conf, if it exists.

*-check-config*
	Validate the options and the files that they name, and exit.

*-print-config*
	Print the effective value and the source of each option, and exit.

*-admin* PATH
	Path of the admin socket, which only the user of the registry can open. Default: admin.sock in -data-dir, or no socket
	without -data-dir.

*-log-level* LEVEL
	Level of the log on standard error: error, warn, info or debug. SIGHUP reloads it. Default: info.

*-list-metrics*
	Print all metrics with their descriptions, and exit.

*-version*
	Print the version and exit.

*-help*, *-h*
	Print the common options and examples, and exit.

*-help-all*
	Print all options and exit.

## Gossip timing

*-profile* PROFILE
	Timing preset: lan for one site, wan for several sites, local for one host. Use the same timing on all members. Default:
	lan.

*-gossip-option* NAME=VALUE
	Override one value of the profile; the names follow. May be repeated, or hold several pairs separated by commas.

## Gossip options

*probe-interval*=DURATION
	Interval between failure detection probes. Must be longer than probe-timeout. Range: 10ms to 1h. Default: lan 1s, wan
	5s, local 1s.

*probe-timeout*=DURATION
	Time to wait for the ack of a probe before probing indirectly. Should be well above the round-trip time. Range: 1ms to
	1h. Default: lan 500ms, wan 3s, local 200ms.

*gossip-interval*=DURATION
	Interval between rounds of gossip. Range: 10ms to 1m. Default: lan 200ms, wan 500ms, local 100ms.

*gossip-nodes*=N
	Number of members that receive each round of gossip. Range: 1 to 32. Default: lan 3, wan 4, local 3.

*push-pull-interval*=DURATION
	Interval between full state exchanges with one member, over TCP. Scaled up in clusters of more than 32 members. Range:
	100ms to 24h. Default: lan 30s, wan 1m, local 15s.

*suspicion-mult*=N
	Multiplier for the suspicion timeout, which is this value times probe-interval times log10 of the cluster size. Range: 1
	to 1000. Default: lan 4, wan 6, local 3.

*reconnect-interval*=DURATION
	Interval between attempts to reconnect to a failed member. Range: 10ms to 24h. Default: lan 30s, wan 30s, local 30s.

*reconnect-timeout*=DURATION
	Time after which a failed member is removed. Must be at least reconnect-interval. Range: 10ms to 8760h. Default: lan
	24h, wan 24h, local 24h.

*tombstone-timeout*=DURATION
	Time after which a member that left is removed. Range: 10ms to 8760h. Default: lan 24h, wan 24h, local 24h.

*broadcast-timeout*=DURATION
	Timeout for each of the two broadcasts that announce a graceful leave. Range: 10ms to 1m. Default: lan 5s, wan 5s, local
	5s.

*leave-propagate*=DURATION
	How long this node keeps answering after it has announced its leave. Range: 0 to 1m. Default: lan 1s, wan 1s, local 1s.

; end generated

# SIGNALS

*SIGTERM*, *SIGINT*
	Report "not ready", leave the cluster, answer pending requests, and exit. A second signal exits immediately.

*SIGHUP*
	Reload *-config*, the certificate, the tokens and the gossip keys. If one of them is invalid, only the others change.

# EXIT STATUS

*0*
	The registry was stopped.

*1*
	It failed to start, got a second signal, or lost a name conflict with another node.

*2*
	Usage or configuration error, or the cluster has another placement and -placement is not given.

# SEE ALSO

*regfast*(1), *regfast-bench*(1), *regfast*(3), and the manual, which starts at _docs/README.md_.
