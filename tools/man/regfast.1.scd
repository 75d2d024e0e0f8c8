regfast(1)

# NAME

regfast - query a service registry, or register a service with it

# SYNOPSIS

*regfast* [_OPTION_]... [_COMMAND_ [_ARGUMENT_]...]

# EXAMPLES

Find the members of the group _web_ that own the keys _alice_ and _bob_:

```
$ regfast match web alice bob
KEY    MEMBER  ADDR
alice  web-1   10.0.0.7:80
bob    web-3   10.0.0.9:80
```

Start a service, and keep it registered while its health check passes:

```
$ regfast run -group web -port 8081 -check http://:8081/health -- ./service --port 8081
```

Secure a cluster, and query it with a token that may read every group:

```
$ regfast secure init cluster -hosts 10.0.0.1,10.0.0.2,10.0.0.3
$ regfast secure token cluster shop 'read:*' 'register:shop-*'
$ registry -secure-dir cluster/registry -addr 10.0.0.1 &
$ regfast -s 10.0.0.1 -ca cluster/ca.pem -token-file cluster/shop.token groups
```

# COMMANDS

Without a command, *regfast* prints all groups with their members, problems first. If there are over 40, a terminal gets
only those that are unhealthy, failed or draining. *-state*, *-meta* and *-all* apply as for *members*.

In a pipe, lists are tab-separated and have no header.
*regfast help* _COMMAND_ shows an example of each command.

; begin generated regfast-commands: edit tools/regfast/commands.c, then run tools/generate-reference

*match* GROUP KEY...
	Prints each key with the id and address of its owner. The KEY - reads keys from standard input, one per line. Lines end
	with LF or CRLF, and a UTF-8 BOM is skipped. Spaces belong to the key, and an empty line is the empty key. With -zone or
	\-spread it also prints the zone of the member, and whether it is the owner.

	With -placement and -servers there is no GROUP, and no registry is queried. The result is the server that nginx,
	HAProxy, twemproxy or gRPC would choose.

*owners* GROUP KEY N
	Prints N members for a key: its owner, then the members that would own it if those before them were removed. Use them as
	the replica set of the key. With ketama, ring\_hash and haproxy another member may take over; explain shows which.

*members* GROUP
	Prints the members of a group. A member's share of the keys is proportional to its WEIGHT. STATE is one of:

	```
	  joining   waits for its first keys; -state and -json call it draining
	  alive     running
	  leaving   announced its leave, and still owns keys
	  draining  finishing its work; owns no keys
	  failed    crashed, or its lease expired; owns no keys
	  left      left gracefully; owns no keys
	```

	HEALTH is the result of the health check. Only members IN RING own keys. An unhealthy member is not in the ring, unless
	too few are healthy (panic mode). REASON tells why a member got its state and health, and AGE when. A terminal omits
	SOURCE (gossip or lease) and META if no member has a lease or metadata. If members report their load, it adds the
	columns of regfast rebalancing GROUP.

	Unhealthy members come first, then those that failed, drain, are alive and left. Without -all it prints the 20 most
	recent that failed and that left, and a terminal gets 20 that are alive and 20 that drain. Standard error tells how many
	are not shown. -json is sorted by id, and counts them in omitted.

*groups*
	Prints each group with the number of members that are in the ring, unhealthy and failed, and the reason and age of its
	latest problem. Groups without a healthy owner come first, then those with unhealthy and with failed members. With
	\-state or -meta it prints the groups that have such a member. A terminal needs -all for groups whose members have all
	left. In a pipe the columns are NAME, MEMBERS, IN RING, VERSION, DIGEST, PLACEMENT, UNHEALTHY, FAILED, REASON and its
	time.

*watch* GROUP
	Prints a line for each member (present), then one for each change (new, changed or removed), until interrupted. If the
	registry fails, the command continues with the next one. It reports on standard error when its view is stale, alone or
	live again, and when it refused the incomplete list of a restarted registry. Scripts and terminals of at least 100
	columns also get REASON and META. The first lines are sorted and limited as for members. With -state or -meta, a change
	is printed if the member matches before or after it.

*run* -group GROUP -port PORT -- PROGRAM [ARGUMENT]...
	Starts the program, and joins the group once the port accepts connections. On Ctrl-C or SIGTERM the member drains, and
	then the program gets the signal. Other signals are forwarded immediately. When the program exits, the member leaves, or
	has failed if the status is not 0. This command exits with the program's status.

*register* -group GROUP -id ID -addr HOST:PORT -check CHECK
	Joins the cluster as a member of the group, and leaves on Ctrl-C or SIGTERM. Run it beside a service that cannot
	register itself. If another node uses the id, the command waits until the id is free.

*doctor*
	Asks all registries, and checks their agreement, peer streams, clocks, ports, descriptors, versions, certificates and
	files, and the members, names, shares, load and pins of each group. Prints what is wrong, worst first, with a command
	and a section of docs/operations/runbook.md. Run a command after HOST# as root on that host. Nothing is changed.
	Problems that end within -wait are left out. Name all registries in -registries, so that a split cluster is noticed.

	Exits with 0 if there is no problem, 1 if there is one, and 4 if no registry answers. A token needs the grants monitor
	and read:\*; without them, the exit status is 5 instead of 0.

	With -connect it also opens a TCP connection to each member that owns keys, and sends nothing. Run it on a client's
	host. It tries 256 addresses at a time, each for -timeout, and reports how many are left after ten times -timeout.

	With -agreement it only prints which registries agree with the majority, which differ and in what group, and which do
	not answer. It then exits with 0 if all agree, 1 if some differ, and 4 if some do not answer. With the grant monitor it
	also shows PLACEMENT, and exits with 1 if their tokens files differ.

*explain* GROUP KEY
	Prints the owner of a key, the member that would take over, and their shares of all keys. The result is computed from
	the member list; the command fails if the registry's answer differs. If a pin or rebalancing has moved the key, it says
	so, and names the original owner.

*history* GROUP [ID]
	Prints the latest changes of a group or of one member, oldest first, as the registry has seen them. It keeps 1000 for
	each group, and saves them in its -data-dir.

*hot* GROUP
	Prints the 20 hottest keys of a group, with their share of the lookups that reached the registries in about the last 20
	seconds. Lookups in a client's local copy are not seen.

	Keys may be secrets, so each is shown as a keyed hash. With -admin, the column KEY has their text if that registry runs
	with -hot-key-text.

*what-if* GROUP [-remove ID]... [-add ID]... [-weight ID=N]...
	Prints how many keys a change to the group would move between which members, and the shares before and after. The tables
	have the 10 largest moves and changes of a share; -all and -json have all. Nothing is changed.

	\-weight and -pin preview regfast weight and regfast pin. With -key, it also prints the owners of given keys before and
	after.

	The next weights that members have announced count as changes too. Without an option, it shows what the handovers in
	progress will move.

*import* -servers LIST FILE
	Each line of FILE is KEY<TAB>SERVER, as logged by nginx or HAProxy; see docs/guides/migration.md. The FILE - is standard
	input. Tries the placements, and prints the best with the number of keys that agree, and then the commands that register
	the servers. In these, replace GROUP and HOST:PORT if they occur. Nothing is changed. If a key disagrees, or if there
	are fewer than 50 distinct keys or 5 for each server, it prints likely causes instead and exits with 1. It also does so
	if a ketama placement needs -hash-tag.

*info*
	Prints the registry's version, settings and counters. registry -list-metrics describes the counters. A token needs the
	grant monitor.

*drain* [GROUP ID]
	Moves the keys of a member to the others, until regfast undrain. The drain outlasts restarts of the member and of the
	registries, and expires when the member has been absent for 7 days. Without arguments, lists the drains. The keys' state
	moves only if the member uses the exclusive handover.

	Needs the admin socket, a token with the grant operate, or registries with -allow-leases and no tokens.

*undrain* GROUP ID
	Undoes regfast drain. A member that has set its own weight to 0 stays out of the ring.

*weight* [GROUP [ID N]]
	Replaces the weight of a member by N, from 1 to 65535, until regfast unweight. X MEAN in regfast members is load per
	weight, so a lower weight can raise it. A member that sets its own weight to 0 still leaves the ring, slow start still
	applies, and so does a drain. The weight lasts as a drain does, and needs the same permission. regfast what-if -weight
	previews it. Without ID, lists the weights that are set.

*unweight* GROUP ID
	Undoes regfast weight.

*pin* [GROUP [KEY ID]]
	Makes a member the owner of a key whenever it is in the ring, until regfast unpin. No other key moves. The group must
	have the placement v2, and can have 1000 pins. A pin lasts as a drain does, and needs the same permission.

	Without KEY, lists the pins. A token without the grant operate sees only the hashes of their keys. Any STATE but active
	says why a pin has no effect.

*unpin* GROUP KEY
	Undoes regfast pin.

*rebalancing* [GROUP [on|off]]
	With off, all keys that rebalancing has moved go back to their original owners at once, and the members move no others.
	They still report their load. With on, members that have rebalancing among their options start again. The setting lasts
	as a drain does, and needs the same permission. Without arguments, lists the groups in which it is off.

	With only GROUP, lists its members. COST/MIN is the load that a member reports. X MEAN is that load for each unit of
	weight, as a multiple of the group's mean. LARGEST KEY is the share of one key, which the member names in its own log.
	REBALANCING is one of:

	```
	  active    it moves keys if its load stays uneven
	  hold      it waits, because it has recently given or received keys
	  passive   it may receive keys, but has not turned rebalancing on
	  excluded  it has no report, is unhealthy, starting or draining, or has a pin
	            and the weight 1
	  off       an operator has turned rebalancing off
	```

*secure* init DIR | token DIR NAME GRANT... | revoke DIR NAME | renew DIR
	Maintains the files for TLS, tokens and encrypted gossip. No registry is contacted: copy DIR/registry to each one, and
	send it SIGHUP for new tokens.

	```
	  init    creates a CA, and DIR/registry for -secure-dir; overwrites nothing
	  token   adds a token, and writes it to DIR/NAME.token
	  revoke  removes a token
	  renew   replaces the certificate of the registries
	```

	A GRANT is one of these, where a PATTERN is a group, or a prefix and \*:

	```
	  read:PATTERN      look up, list and watch
	  register:PATTERN  register and deregister by lease
	  operate:PATTERN   change drains, weights, pins and rebalancing
	  monitor           read metrics and status
	  members=N         quota of registered members; default 1000
	  points=N          quota of their ring points; default 1000000
	```

	The NAME anonymous covers requests without a token, and dns covers DNS.

*force-leave* NAME
	Marks a failed member as left, so that the cluster stops reconnecting to it. For a registry that has not been replaced,
	it also lowers the cluster size. Fails if the member is alive. Uses the admin socket.

*cluster-size* [N]
	A registry is current while it reaches more than half of this number. Set it when registries have died and will not be
	replaced. Uses the admin socket.

*panic-threshold* [PERCENT]
	While fewer than PERCENT of a group's members are healthy, those whose checks only time out keep their keys. It applies
	to all groups and registries. 0, the default, turns it off. Uses the admin socket.

*keyring* list | rotate [FILE] | install KEY | use KEY | remove KEY
	Lists or changes the gossip keys on every node, through the admin socket. NODES counts the nodes that have a key, IN USE
	those that encrypt with it. rotate installs a new key, uses it, and removes all others. It stops if a node does not
	answer or lacks the key, and may be repeated. With FILE it changes only that keyring file, one verified step per run,
	for you to copy to the nodes. Registries with -secure-dir or tokens need that. KEY is a fingerprint, or - to read a key
	in base64 from standard input.

*ping*
	Prints which registry answers, and the duration of one request. Exits with 4 if none answers, or if that registry is
	stale or unavailable.

*bench* [BENCHMARK [OPTION]...]
	Benchmarks a registry or this host:

	```
	  load     throughput and latency of a running registry
	  client   the same through libregfast, for each kind of call
	  ceiling  upper bound on this host, with a server that does no work
	  compare  a registry against the ceiling, redis, nginx and others
	  scale    writes, memory and propagation of a cluster, against etcd
	  members  adds a group of fake members to a running registry
	  respond  the server of ceiling alone, for load from another host
	  ring     one lookup in the ring, without a network
	  local    one lookup by libregfast in the caller's process
	```

	regfast bench BENCHMARK -help shows the options of each.

; end generated

# OPTIONS

Options take one dash or two, before or after the command. *--* ends the options. A DURATION needs a unit: 500ms, 30s,
5m, 1h.

; begin generated regfast-options: edit tools/regfast/options.c, then run tools/generate-reference

## Common options

*-registries*, *-s* HOST:PORT,...
	Registries to contact: in order, but for a lease in random order. A host without a port means the default ports. May be
	repeated, or set by REGFAST\_REGISTRIES. Default: 127.0.0.1:9800.

*-ca* FILE
	CA certificates, such as the ca.pem of regfast secure, or the word system. Turns on TLS. Default: REGFAST\_CA.

*-token-file* FILE
	File with the token. Except for register and run, it can be a pipe, such as /dev/stdin. Default: REGFAST\_TOKEN\_FILE.

*-server-name* NAME
	Name in the certificate. Default: REGFAST\_SERVER\_NAME, or else the host or registry-group.regfast.

*-timeout* DURATION
	Timeout for a request. Default: 3s; 600ms without a command; 1m for force-leave and keyring.

*-json*
	Print JSON.

*-help*, *-h*
	Print this help.

*-version*
	Print the program's version.

## Options of match

*-placement* PLACEMENT
	Placement for -servers: nginx, ketama, ring\_hash, haproxy, v2 and others; see docs/reference/placements.md.

*-servers* LIST
	Servers to choose from: SERVER[=WEIGHT][@HASH\_KEY],... SERVER is the address as in the program's file, without a
	weight. WEIGHT defaults to 1 (1000 for v2 and crc32); 0 means down. HASH\_KEY is the name in twemproxy or the id in
	HAProxy, where the others are numbered in order.

*-zone* NAME
	Choose among the members of this zone, or among all if it has none.

*-spread*
	Let a hot key go to another member of its replica set.

*-cost* N
	With -spread: the work that each of these requests causes. Default: 1.

*-next-owner*
	Also print the owner of each key once all members have their next weights, or - if none.

## Options of owners

*-across* zones
	Take one member of every zone before a second one of any.

## Options of members and groups and watch

*-state* STATE,...
	Only members in one of these states: alive, leaving, draining, drained (by an operator), healthy, unhealthy, failed or
	left. May be repeated.

*-meta* KEY=VALUE
	Only members with this metadata. If repeated, all pairs must match.

## Options of members and groups and watch and run and register

*-zone* NAME
	Short for -meta zone=NAME.

## Options of members and groups and watch and explain and what-if

*-all*
	Do not shorten lists.

## Options of watch and run and register

*-no-discovery*
	For a watch or a lease: use only the given registries, and not those that they advertise.

## Options of watch

*-max-copy-memory* SIZE
	Memory for the members of the group, and as much for its ring. Default: 256MiB.

## Options of run and register

*-group* GROUP
	The group to join.

*-check* CHECK
	Health check: tcp, a URL (http, https, grpc or grpcs), a shell command, or none. Required for register. Default for run:
	tcp.

*-check-interval* DURATION
	Interval between health checks. It is halved while a failure is being confirmed. Default: 1s.

*-check-timeout* DURATION
	Time after which a health check counts as failed. Default: 2500ms.

*-check-fall* N
	Consecutive failed checks that make the member unhealthy. Default: 3.

*-check-rise* N
	Consecutive passed checks that make an unhealthy member healthy again. Default: 1.

*-id* ID
	Member id, unique in the cluster, or with a lease in its group. Default for run: HOSTNAME-PORT.

*-addr* HOST:PORT
	Service address that clients receive. An empty host means this host. Default for run: this host with -port.

*-lease*
	Register by lease instead of gossip. It needs a token, or registries with -allow-leases, but no gossip port or key. It
	is the default with a token and no gossip key.

*-ttl* DURATION
	With -lease: time until the member expires without a renewal, in whole seconds. Default: 30s.

*-close-grace* DURATION
	With -lease: time that the member stays listed after a crash, in whole seconds. Default: 0.

*-bind* HOST:PORT
	Listen address for gossip, UDP and TCP. Default: any free port on all addresses, or on 127.0.0.1 if the cluster is on
	loopback.

*-bind-advertise* HOST:PORT
	Gossip address to advertise. Default: -bind.

*-keyring-file* FILE
	File with the gossip keys: a JSON array as Serf writes it, mode 0600.

*-gossip-encryption* STEP
	Step of turning on encryption in a running cluster: accept, send or require. See registry(1). Default: require.

*-label* NAME
	Cluster label, if the registries have one.

*-profile* PROFILE
	Gossip timing preset: lan, wan or local. Use the same on all members. Default: lan.

*-drain* DURATION
	Time between leaving the ring and stopping, for requests in progress. Default: 2s for run, 0 for register.

*-idle* DURATION
	End the drain once the service's port has had no connection for this long, at least 1s. -drain is then the upper limit,
	as in -drain 10m -idle 2s.

*-weight* N
	Relative share of the keys, 1 to 65535. Default: 1000 in the placement v2, 10000 in crc32 (1000 with leases in etcd),
	and 1 in the others.

*-slow-start* DURATION
	Join a running group with a tenth of the weight, and raise it in steps over this time. Default: 0, the full weight at
	once.

*-placement* PLACEMENT
	Placement of the group: v2, crc32, nginx, ketama, ring\_hash or haproxy. Use the same on all its members. Default: the
	\-placement of the registries.

*-meta* KEY=VALUE
	Metadata that clients see with this member, such as zone=eu-1. May be repeated. In total about 400 bytes by gossip, and
	4096 by lease.

*-hash-key* TEXT
	Text that the placement hashes for this member, such as cache1:80 from a server line of nginx. Ignored by v2 and crc32.
	Default: -addr.

## Options of run

*-port* PORT
	Local port on which the program listens. Without it, the program must listen at -addr.

*-restart*
	Restart the program when it exits, with a backoff from 1s to 1m.

*-stop-signal* SIGNAL
	The signal that stops the program, such as USR1 or WINCH. It starts the drain, as TERM does, and the program gets it
	after every drain. Default: the signal that was received.

*-grace* DURATION
	Time that the program gets to exit before it is killed. Default: no limit after a signal to stop, and otherwise 5s.

## Options of doctor

*-agreement*
	Only check that all registries give the same answers.

*-connect*
	Also connect to each member that owns keys, and name those that this host cannot reach.

*-wait* DURATION
	Retry for up to this long while there is a problem. Default: 5s.

## Options of explain

*-verbose*
	Also show the key's hash and its position on the ring.

*-at* TIME
	Show the owner at an earlier time: 14:05 or '2026-03-01 14:05:09' in local time, 2026-03-01T13:05:09Z, or how long ago,
	such as 10m.

## Options of history

*-limit* N
	Number of changes to show. Default: 100.

## Options of hot and drain and undrain and weight and unweight and pin and unpin and rebalancing and force-leave and cluster-size and panic-threshold and keyring

*-admin* PATH
	Admin socket of a registry: admin.sock in its -data-dir, or its -admin. Default: REGFAST\_ADMIN.

## Options of what-if

*-remove* ID
	A member to remove. May be repeated.

*-remove-zone* NAME
	A zone whose members to remove. May be repeated.

*-add* ID[:WEIGHT][@HASH\_KEY]
	A member to add. WEIGHT defaults to its previous weight, or to the default of register. Placements other than v2 and
	crc32 need HASH\_KEY. An ID with a colon needs WEIGHT, and one with an @ needs a final @. May be repeated.

*-weight* ID=N
	Change the weight of a member. May be repeated.

*-pin* KEY=ID
	Pin a key to a member. May be repeated.

*-unpin* KEY
	Remove the pin of a key. May be repeated.

*-key* KEY
	Show the owner of this key before and after. May be repeated.

## Options of import

*-placement* PLACEMENT
	Try only this placement, such as ketama:fnv1a\_64.

*-hash-tag* XY
	The two characters of twemproxy's hash\_tag, such as '{}', or none if the program hashes whole keys. The placement
	ketama needs this option, unless the keys of FILE prove the tag.

*-servers* LIST
	All servers, in the proxy's order: SERVER[=WEIGHT][@HASH\_KEY],... Write each SERVER as in FILE. WEIGHT is 0 for a
	backup or a server that is down. HASH\_KEY is the address exactly as in nginx's server line, the id in HAProxy, or the
	name in twemproxy.

*-group* GROUP
	The group in the printed commands.

## Options of drain

*-reason* TEXT
	Why the member is drained. Lists show it. Up to 255 bytes.

*-force*
	Drain even the last member of a ring, a member that has not joined yet, or at a registry that cannot reach a majority.

*-wait* [DURATION]
	Wait until a member with the exclusive handover holds no keys, and show its progress. Fail after this long; without a
	value, after 1m. Fail at once if keys may have been lost. It needs the grant read.

## Options of weight and pin and rebalancing

*-reason* TEXT
	Why the change is made. Lists show it. Up to 255 bytes.

*-force*
	Make the change even for a member or group that does not exist yet, or at a registry that cannot reach a majority.

## Options of secure

*-hosts* HOST,...
	IP addresses and host names of the registries, for clients such as curl and browsers. The certificate always has
	loopback and registry-group.regfast. Default for renew: as before.

*-days* N
	Validity of the certificate. Default: 365.

## Options of force-leave

*-prune*
	Remove the member immediately, instead of keeping a tombstone for 24 hours.

## Options of keyring

*-force*
	Change keys although members have failed, or nodes have no keyring file. They may be unable to join again.

*-relay-factor* N
	Number of other nodes that relay each response, against packet loss. Default: 0.

; end generated

# EXIT STATUS

*0*
	Success.

*1*
	Failure, described on standard error. For *doctor -agreement*: the registries differ. For *doctor*: it has printed a
	problem.

*2*
	Usage error, or an unreadable CA file or token file.

*3*
	No such group or member, or the group has no member in its ring.

*4*
	No registry is available. For *doctor -agreement*: at least one is not.

*5*
	Access is refused: the token is missing or unknown or lacks a grant, or TLS has failed. Every registry was tried.

*run* exits with the status of its program; _docs/reference/registration.md_ lists its own codes.

# ENVIRONMENT

*REGFAST\_REGISTRIES*, *REGFAST\_ADMIN*
	Defaults for *-registries* and *-admin*.

*REGFAST\_CA*, *REGFAST\_SERVER\_NAME*, *REGFAST\_TOKEN\_FILE*
	Defaults for *-ca*, *-server-name* and *-token-file*. An empty value is an error. With a CA there is no fallback to
	plaintext. Without one, a token is sent only to a loopback address.

# FILES

*regfast secure* keeps these in its _DIR_:

_ca.key_
	The key of the CA. Only *secure renew* needs it; copy it nowhere.

_registry/_
	The certificate and its key, the hashes of the tokens, and the gossip key. Every registry gets a copy.

_ca.pem_, _NAME.token_
	What a client needs, as *-ca* and *-token-file*. It reads both again for each connection.

# SEE ALSO

*registry*(1), *regfast-bench*(1), *regfast*(3), and the manual, which starts at _docs/README.md_.
_docs/reference/placements.md_ describes the values of *-placement*.
