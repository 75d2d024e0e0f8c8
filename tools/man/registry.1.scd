registry(1)

# NAME

registry - knows which services run, and which one has a key

# SYNOPSIS

*registry* [_OPTION_]...

# EXAMPLES

Try it on this machine. Start a registry, register a service in a second terminal, and ask for a key in a
third:

```
registry -addr 127.0.0.1 -bind 127.0.0.1
regfast register -group web -id web-1 -addr 127.0.0.1:8081 \\
    -registries 127.0.0.1
regfast match web alice
```

A cluster of three, encrypted. Make the file with the key once and copy it to each machine. Then run the same command
on each:

```
(umask 077; echo "[\\"$(head -c 32 /dev/urandom | base64)\\"]" >registry.keys)
registry -registries 10.0.0.1,10.0.0.2,10.0.0.3 \\
    -data-dir /var/lib/registry -keyring-file registry.keys
```

In a container, or behind NAT, where others reach the registry at 10.0.0.4. The ports 9800 (TCP) and 7370 (TCP and UDP)
have to be published:

```
registry -registries 10.0.0.1 \\
    -advertise 10.0.0.4:9800 -bind-advertise 10.0.0.4:7370
```

In place of the Go registry that this one replaces, with the same answers:

```
registry -registries 10.0.0.1 -placement crc32
```

# DESCRIPTION

Services that do the same job form a _group_. Each service is a _member_ of its group. The registry keeps the list of
all members and gives every key, for example a user's name, to one member of a group. When a member comes or goes, only
its own keys move.

Clients ask at *-addr*. That one port speaks the binary protocol of *regfast*(3), gRPC, and HTTP with JSON, for example
_/v1/match/GROUP/KEY_. It also has _/metrics_ for Prometheus, and _/livez_ and _/readyz_ for health checks. _net/api/HTTP.md_ in the
documentation lists all routes.

Members and registries find each other by _gossip_: each tells a few others what it knows. The protocol is that of Serf, so a
member can be a program that uses the library *regfast*(3), *regfast register*, or any Serf agent. What a member offers is in
its tags:

*group*
	Name of the group. A member without this tag offers no service.

*addr*
	Address of the service, HOST:PORT. Clients are given it as it is.

*replicas*
	Weight from 1 to 65535; a member with twice the weight gets twice the keys. Default: 1000. With 0 the member drains:
	it gets no new keys.

*placement*
	The rule that gives the group's keys to its members; see *-placement*, which is the default. If living members disagree,
	most votes win, then the smaller name, and the registry warns once (_placement\_disputed_).

*weight*, *hash-key*
	For all placements but _v1_ and _crc32_: the weight (default: 1), and the text that is hashed (default: *addr*).

If *group*, *addr* or *replicas* make no sense, the registry logs the reason and leaves the member out. A bad *placement*,
*weight* or *hash-key* is logged (_tag\_ignored_) and counts as absent.

A registry has two addresses. Clients connect to *-addr*, port 9800. Members and other registries gossip with *-bind*, port
7370. Every registry is a member of the group _registry-group_, with the weight 10000. Its tag *default-placement* names its
*-placement*.

# MOST USED OPTIONS

An option has one dash or two. Its value follows after a space or "=". An empty *-registries*, *-bind*, *-advertise* or
*-bind-advertise* means the default. Empty entries of a list are skipped.

*-registries* _HOST:PORT_,...
	Addresses of other registries, to join their cluster: where they gossip, or where clients connect. Any other member will do
	too. The registry tries each address until it has answered once, and may name itself. At most 64. Default: start a new cluster.

*-data-dir* _DIR_
	Folder in which this registry remembers the cluster, to find it again after a restart. Each registry needs its own. The
	last part of the path is created if it is missing. Default: it remembers nothing. See *RESTARTS*.

*-keyring-file* _FILE_
	Encrypt gossip with the keys in this file, a JSON array of base64 strings of 16, 24 or 32 bytes. The first key encrypts, all
	of them decrypt. Only its owner may read the file (mode 0600). When the cluster changes its keys, see *regfast keys*, the
	registry writes them to the file. SIGHUP reads the file again.

*-addr* _HOST:PORT_
	Clients connect here. Without a host: all IPv4 addresses; [::] is all addresses. Port 0 is any free port; the log says which.
	Default: _:9800_.

*-bind* _HOST:PORT_
	Registries and services gossip here, by UDP and TCP. Hosts and ports are written as for *-addr*. Default: _:7370_.

*-advertise* _HOST:PORT_
	Where clients reach this registry, if not at *-addr*. Default: *-addr*. If that has no host, the registry
	takes the address that this machine uses towards the first of *-registries*, or otherwise towards other networks. The log
	names it. When the machine gets another address, the registry tells the others.

*-bind-advertise* _HOST:PORT_
	Where other members reach this registry, if not at *-bind*. Default: *-bind*; without a host it is chosen as for
	*-advertise*.

*-id* _NAME_
	Name of this registry, unique in the cluster: at most 128 bytes of printable UTF-8. Default: the name of the host, "-"
	and the port of *-bind*.

# WHO MAY JOIN

*-encrypt* _KEY_
	Encrypt gossip with this key, base64 of 16, 24 or 32 bytes. Other users of this machine can read it in the list of
	processes: *-keyring-file* is safer. Only one of the two options can be given.

*-label* _NAME_
	Name of the cluster, 1 to 255 bytes. Members with another label, or without one, are ignored. Serf agents have none.

*-insecure-gossip*
	Do not warn that gossip is not encrypted.

# KEYS

*-placement* _RULE_
	How keys are given to members. _crc32_ answers like the Go registry. All registries need the same rule. A registry
	warns once (_placement\_differs_) of each registry that has another rule. The rules _nginx_, _ketama_, _ring\_hash_ and
	_haproxy_ answer like other programs. The tag *placement* of members comes before this option. Default: _v1_.

# CLIENTS

*regfast info* counts what these options do. *registry -list-metrics* explains the counters.

*-dns* _HOST:PORT_
	Answer DNS here, over UDP and TCP. Without a port: 8600. Default: no DNS. _GROUP_.regfast has the members of a group, and
	_KEY_._GROUP_.regfast the owner of a key, as A, AAAA and SRV records. A key may have a-z, 0-9, - and \_. HAProxy's
	server-template asks for \_GROUP.\_tcp.regfast. Try it with *dig @127.0.0.1 -p 8600 registry-group.regfast SRV*.
	_net/protocol/dns/DNS.md_ in the documentation has recipes for proxies and resolvers.

*-connections* _N_
	Clients that may be connected at the same time, at most 4194304. More are refused (_connections_refused_). Default: _65536_.
	With a low limit of open files they are fewer, because gossip and files need some: the log says how many
	(_connections_limited_).

*-idle-timeout-ms* _MS_
	Close a client that sends nothing for this long (_connections_closed_idle_). Default: _0_, never.
	Clients of HTTP/2 and gRPC stay, and so do long polls and streams of events.

*-stall-timeout-ms* _MS_
	Close a client that reads nothing for this long although replies wait for it (_connections_closed_slow_). While memory is
	short, also close a client whose request is not complete after this time (_connections_closed_memory_). A request of
	HTTP or gRPC must always be complete within this time. Default: _10000_.

*-first-bytes-timeout-ms* _MS_
	Close a new connection if after this time its protocol is not known yet (_connections_closed_idle_). Default: _30000_.

*-buffers-mib* _MIB_
	Memory for requests and replies of slow clients, all together. A client that needs more is closed
	(_connections_closed_memory_). Each worker may use at least 8 MiB. Default: _1024_.

*-http-write*
	Let programs register by HTTP. _PUT /v1/groups/GROUP/members/ID_ with _{"addr":"HOST:PORT","ttl":30}_ adds a member, or
	renews it for _ttl_ seconds. _DELETE_ ends it. Further fields are _weight_, _check_, _placement_ and _point_. With the
	header _Accept: text/event-stream_, the member is renewed while the connection is open. Any registry with this option takes
	these requests. There is no password: anyone who reaches *-addr* can write, but a web page cannot.

*-http-hosts* _NAME,..._
	Host names of this registry that the URL of a write may have. Other names are refused, against DNS rebinding. IP
	addresses, _localhost_ and the host of *-advertise* are always allowed.

*-workers* _N_
	Threads that serve clients, at most 256. Default: _0_, one for each core that this process may use.

*-io* auto|uring|epoll
	How to serve clients. Default: _auto_, which is io_uring if the system has and allows it, and epoll if not, or if the limit
	of locked memory is too low for io_uring. The log and *regfast info* say which, and why.

*-busy-poll* _USEC_|adaptive
	How long a worker polls for the next request before it sleeps, in microseconds, at most 1000000; _0_: never. Polling answers
	some tens of microseconds faster and takes a whole core. Default: _adaptive_, which polls for 100 microseconds after a
	request, and only while requests come more often than that.

# OPERATION

*-config* _FILE_|none
	Read options from this file; see *CONFIGURATION FILE*. Default: the variable *REGFAST_CONFIG*, otherwise
	_/etc/regfast/registry.conf_ if it exists.

*-check-config*
	Check all options and the keyring file, and exit with 0 or 2. An error names its line or variable. No port is opened,
	so a registry may be running.

*-print-config*
	Print the value of each option and where it comes from, and exit. The key of *-encrypt* is not shown.

*-admin* _PATH_
	Socket for *regfast -admin*, at most 107 bytes. It can change the cluster, and only the user who runs the registry may open
	it. Default: _admin.sock_ in *-data-dir*; if that cannot be, the registry warns and goes on without. Without *-data-dir*
	there is none.

*-log-level* error|warn|info|debug
	How much to log on standard error. Default: _info_. If nobody reads the log for a while, the registry goes on and leaves
	lines out. Later it says how many (_log_lines_left_out_).

*-list-metrics*
	Print what each counter of *regfast info* means, and exit. Each line has, with tabs between: the name; _total_ since the start,
	or _now_; the unit; the meaning.

*-version*, *-help*, *-h*, *-help-all*
	Print and exit. *-help* has the most used options, *-help-all* has all.

# TIMING OF GOSSIP

These options are rarely needed. All members of a cluster should have the same.

*-profile* lan|wan|local
	Sets all options below: _lan_ for one site, _wan_ for several sites, _local_ for one machine. Default: _lan_.

*-probe-interval-ms* _MS_
	How often one of the other members is probed. More than *-probe-timeout-ms*. Default: lan 1000, wan 5000, local 1000.

*-probe-timeout-ms* _MS_
	How long a member may take to answer a probe. After that, other members are asked to probe it too. Well above a round
	trip. Default: lan 500, wan 3000, local 200.

*-gossip-interval-ms* _MS_
	How often news is sent to other members. Default: lan 200, wan 500, local 100.

*-gossip-nodes* _N_
	How many members get the news each time. Default: lan 3, wan 4, local 3.

*-gossip-to-the-dead-ms* _MS_
	How long a failed member still gets the news, so that it can object if it is alive. Default: lan 30000, wan 60000,
	local 15000.

*-push-pull-interval-ms* _MS_
	How often the whole list of members is exchanged with one member, by TCP. Less often from 33 members on. Default: lan
	30000, wan 60000, local 15000.

*-indirect-checks* _N_
	How many other members are asked to probe a member that did not answer. Default: lan 3, wan 3, local 1.

*-retransmit-mult* _N_
	How many times each piece of news is sent, multiplied by the decimal logarithm of the cluster's size. Default: lan 4,
	wan 4, local 2.

*-suspicion-mult* _N_
	How many probe intervals a suspected member has at least to object, multiplied by the decimal logarithm of the
	cluster's size. Then it has failed. Default: lan 4, wan 6, local 3.

*-suspicion-max-timeout-mult* _N_
	How many times longer it has as long as only one member suspects it. Default: lan 6, wan 6, local 6.

*-awareness-max-mult* _N_
	How many times slower this node probes, at most, while it seems to be slow itself. Default: lan 8, wan 8, local 8.

*-tcp-timeout-ms* _MS_
	How long one exchange by TCP may take. Default: lan 10000, wan 30000, local 1000.

*-late-bound-ms* _MS_
	If a timer fires this late, the node assumes that it was suspended itself, and gives all others new time before it
	declares anyone dead. 0: never. Default: lan 250, wan 1500, local 100.

*-dead-node-reclaim-ms* _MS_
	How long a member must have failed before a node with its name and another address may replace it. 0: as long as
	*-gossip-to-the-dead-ms*, which is the longest. Default: lan 0, wan 0, local 0.

*-reap-interval-ms* _MS_
	How often expired members are removed. Default: lan 15000, wan 15000, local 15000.

*-reconnect-interval-ms* _MS_
	How often this node tries to reach a failed member. Default: lan 30000, wan 30000, local 30000.

*-reconnect-timeout-ms* _MS_
	When a failed member is removed. At least *-reconnect-interval-ms*. Default: lan 86400000, wan 86400000, local
	86400000.

*-tombstone-timeout-ms* _MS_
	When a member that left is removed. Default: lan 86400000, wan 86400000, local 86400000.

*-recent-intent-timeout-ms* _MS_
	How long to remember that a node joined or left if that is all that is known of it. Default: lan 300000, wan 300000,
	local 300000.

*-broadcast-timeout-ms* _MS_
	How long this node waits at most, twice, until the others know that it leaves. Default: lan 5000, wan 5000, local
	5000.

*-leave-propagate-ms* _MS_
	How long this node still answers after it has left. Default: lan 1000, wan 1000, local 1000.

# CONFIGURATION FILE

The registry reads its options from the file, then from the environment, then from the command line. The last value counts.

```
# /etc/regfast/registry.conf
registries = 10.0.0.1, 10.0.0.2
registries = 10.0.0.3
log-level = warn    # a comment
insecure-gossip = true
```

A name is an option without its leading dash. There are no sections and no quotes. A comment begins with "#" or ";", at the
start of a line or after a space. A line has at most 198 bytes without its comment. Only *registries* may be repeated; its lines
add up.

# ENVIRONMENT

Each option of the file has a variable: *-bind-advertise* is *REGFAST_BIND_ADVERTISE*. An empty variable counts as not set.
The exception is *REGFAST_ADMIN*, which only *regfast*(1) reads. Other variables are ignored, for example *REGFAST_PORT*
from Kubernetes. The registry warns of one that looks mistyped.

Under systemd the registry reports when it is ready, feeds the watchdog, keeps its port open during a restart, and logs with
priorities. See _tools/packaging/systemd/README.md_ in the documentation.

# WEB PAGE

Open *-addr* in a browser, for example _http://localhost:9800/_. The page shows groups, members, the latest changes, and the owner
of a key. It only reads. While it is open, the registry connects to the *-advertise* address of each other registry once a second,
to show whether all of them agree.

# RESTARTS

With *-data-dir* the registry writes all members that are alive or failed to the file _members.snapshot_, at most twice a
second. After a restart it calls some of them and its *-registries*, and goes on until one answers. It does so too after it
has left the cluster in order, because a registry that is stopped is usually started again. Remove the file to start without
a past.

Until a member answers, the registry says "unavailable" for a group that it does not know. Without *-registries* it does so for
up to 4 seconds.

Without *-data-dir* a registry remembers nobody. Members that use *regfast register* or libregfast call it within seconds after
its restart. Serf agents never call a registry that has left: they need its *-data-dir*, or another registry in *-registries*.

A damaged file costs only the damaged records (_snapshot_damaged_ in the log). When the disk is full, the registry goes on
without the file (_snapshot_failed_) and writes it again when it can (_snapshot_resumed_). If there is not enough memory to read
the file, the registry does not start, because it would overwrite a file that may be sound.

# SIGNALS

*SIGTERM*, *SIGINT* (Ctrl-C)
	Report "not ready", leave the cluster, answer open requests, and exit with 0. This takes a few seconds, at most 17 unless
	*-broadcast-timeout-ms* says otherwise, and 5 more for each of *-data-dir* and *-keyring-file* whose disk does not answer.
	A second signal: exit at once with 1.

*SIGHUP*
	Read *-config* and *-keyring-file* again, and take over the keys, *-log-level*, *-connections* and *-busy-poll*. If one of
	the files has an error, or if another option has changed, nothing is taken over, and the log says why.

# EXIT STATUS

*0*
	The registry was stopped.

*1*
	It could not start, and says why: for example, a port is in use. Or a second signal came. Or another node has the same name:
	start the registry with another *-id*.

*2*
	Wrong usage, or an error in the configuration.

# SEE ALSO

*regfast*(1), *regfast-bench*(1), *regfast*(3)
