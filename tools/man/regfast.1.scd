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

# COMMANDS

Without a command, *regfast* prints all groups with their members. In a pipe, lists are tab-separated and have no header.
*regfast help* _COMMAND_ shows an example of each command.

; begin generated regfast-commands: edit tools/regfast/commands.c, then run tools/generate-reference

*match* GROUP KEY...
	Prints each key, the member that has it, and the member's address. The KEY - stands for standard input, where each line
	is a key.

	With -placement and -servers there is no GROUP, and no registry is asked. The answer is what nginx, HAProxy, twemproxy
	or gRPC gives for these servers.

*owners* GROUP KEY N
	Prints N members for a key: first the one that has it, then those that would get it if the members before them went.
	These are good places for copies. In ketama, ring\_hash and haproxy another member may get it: ask explain.

*members* GROUP
	Prints the members of a group. A member with twice the WEIGHT gets twice as many keys. STATE is one of:

	```
	  alive     gets keys
	  leaving   has said that it leaves, and still gets keys
	  draining  finishes its work, and gets no keys
	  failed    does not answer, and gets no keys
	  left      has left, and gets no keys
	```

	HEALTH is the result of its check. Only members IN RING get keys. An unhealthy member is not in the ring, unless no
	member is healthy (panic mode).

*groups*
	Prints each group with the number of its members that get keys (IN RING), that are unhealthy, and that failed. -all adds
	empty groups. In a pipe all groups are printed: NAME, MEMBERS, IN RING, VERSION, DIGEST and PLACEMENT.

*watch* GROUP
	Prints the members of a group, then a line for each change, until Ctrl-C. If the registry goes away, the command says so
	and continues with the next one.

*run* -group GROUP -port PORT -- PROGRAM [ARGUMENT]...
	Starts the program, and joins the group when the port answers. On Ctrl-C or SIGTERM the member first gives its keys
	away, and then the program gets the signal. Other signals are passed on at once. When the program ends, the member
	leaves, and this command ends with the program's exit code.

*register* -group GROUP -id ID -addr HOST:PORT
	Joins the cluster as a member of the group, and leaves on Ctrl-C or SIGTERM. Run it beside a service that cannot
	register itself. With -check the member gets no keys while the service does not answer. If another node already uses
	this id, the command waits until the id is free.

*explain* GROUP KEY
	Prints the member that has a key, who takes over if that one goes, and everybody's share of all keys. With -verbose also
	the key's hash and its place on the ring. The answer is computed from the list of members and compared with the
	registry's: if they differ, the command fails.

*what-if* GROUP [-remove ID]... [-add ID]... [-weight ID=N]...
	Prints how many keys a change of the group would move, from whom to whom, and everybody's share before and after.
	Nothing is changed.

*import* FILE
	Reads a configuration of nginx, HAProxy or twemproxy. Prints each upstream, backend or pool, how to register its
	servers, and which keys would then move. Nothing is changed. Lines that were not understood are named at the end, and
	the exit code is then 1.

*verify*
	Asks every registry of the cluster what it knows, and prints who agrees with the majority, who differs and in which
	group, and who does not answer. Exits with 0 if all agree, 1 if some differ, 4 if some do not answer.

*info*
	Prints the registry's version, its settings and its counters. registry -list-metrics explains the counters.

*force-leave* NAME
	Declares that a failed member has left: nobody tries to reach it any more. Fails if the member is alive.

*keyring* list | install KEY | use KEY | remove KEY
	Changes the keys that encrypt the cluster's gossip, on every node. To replace a key: install the new one, use it, remove
	the old one. Wait for each step to succeed. NODES is how many nodes have a key, IN USE how many encrypt with it. Exits
	with 0 if every node has done it.

*ping*
	Prints which registry answers, and how long one request takes. Exits with 4 if none answers, or if the one that does has
	not joined the others or is cut off from them.

*bench* [BENCHMARK [OPTION]...]
	Measures a registry, or what this machine can do:

	```
	  load     requests a second and latency of a running registry
	  ceiling  what this machine can do: no registry can be faster
	  compare  a registry beside the ceiling, redis, nginx and others
	  members  adds a group of fake members to a running registry
	  respond  the server of ceiling, for load from another machine
	  ring     one lookup in the ring, without a network
	  local    one lookup by libregfast in the caller's process
	```

	regfast bench BENCHMARK -help shows the options of each.

; end generated

# OPTIONS

Options take one dash or two, before or after the command. *--* ends the options. A DURATION needs a unit: 500ms, 30s,
5m, 1h.

; begin generated regfast-options: edit tools/regfast/commands.c, then run tools/generate-reference

## Common options

*-registries*, *-s* HOST:PORT,...
	Registries to contact, in order. A host without a port means 9800. May be repeated, or set by REGFAST\_REGISTRIES.
	Default: 127.0.0.1:9800.

*-timeout* DURATION
	Longest wait for an answer.

*-json*
	Print JSON.

*-help*, *-h*
	Print this help.

*-version*
	Print the program's version.

## Options of match

*-placement* RULE
	The rule for -servers: nginx, ketama, ring\_hash, haproxy, v1 and more; see man regfast.

*-servers* LIST
	Servers to choose from: SERVER[=WEIGHT][@HASH\_KEY],... Write each as the program's file does. HASH\_KEY is its name in
	twemproxy, or its id in HAProxy.

## Options of groups

*-all*
	Show groups without living members too.

## Options of run and register

*-group* GROUP
	The group to join.

*-check* CHECK
	tcp, an HTTP or HTTPS URL such as http://127.0.0.1:8081/health, a shell command, or none. After three failed checks the
	member gets no keys, until one passes. tcp does not notice a service that hangs. Default: tcp for run, none for
	register.

*-check-interval* DURATION
	Time from one check to the next. A check fails after half of it. Default: 1s.

*-id* ID
	The member's name, unique in the cluster. Default for run: HOSTNAME-PORT.

*-addr* HOST:PORT
	The service's address, which clients are given. Default for run: this machine, with -port.

*-bind* HOST:PORT
	Own gossip address, UDP and TCP. Port 0 takes any free one. Default: all addresses, any port; 127.0.0.1 in a cluster on
	loopback.

*-bind-advertise* HOST:PORT
	Gossip address that the others are told. Default: the address of -bind.

*-encrypt* KEY
	The cluster's key for gossip: base64 of 16, 24 or 32 bytes. Other users of this machine can see it; -keyring-file or the
	variable REGFAST\_ENCRYPT hides it.

*-keyring-file* FILE
	File with the cluster's keys for gossip, as serf writes it, mode 0600. Replaces -encrypt.

*-label* NAME
	The cluster's label, if it has one.

*-profile* PROFILE
	Timing of gossip, equal on all nodes: lan, wan or local. Default: lan.

*-drain* DURATION
	Finish for this long before leaving: the member gets no new keys, and ends what it has begun. Default: 2s for run, 0 for
	register.

*-weight* N
	Twice the weight, twice as many keys. Default: 1000; 10000 beside a Go registry, or if most members of the group have
	10000; 1 with the placement of another program.

*-placement* RULE
	The rule that gives keys to members: v1, crc32, nginx, ketama, ring\_hash or haproxy. Default: the registries' own.

*-hash-key* TEXT
	The member as the placement's program knows it, for example cache1:80 from a server line of nginx. Default: the address.

## Options of run

*-port* PORT
	The port of this machine at which the program listens.

*-restart*
	Start the program again when it ends: after 1 s, 2 s, 4 s, up to 60 s.

*-grace* DURATION
	Time that the program gets to end, before it is killed. Default: 5s.

## Options of explain

*-verbose*
	Show the key's hash and its place on the ring too.

## Options of what-if

*-remove* ID
	A member that goes. May be repeated.

*-add* ID[:WEIGHT][@HASH\_KEY]
	A member that joins. Default for WEIGHT: what it had before, or what register would take. HASH\_KEY is its address, for
	the placements of other programs. May be repeated.

*-weight* ID=N
	A member whose weight changes to N. May be repeated.

## Options of import

*-format* PROGRAM
	Whose file it is: nginx, haproxy or twemproxy. Default: what it looks like.

## Options of verify

*-wait* DURATION
	Retry for up to this long while registries differ or do not answer. Default: 5s.

## Options of force-leave and keyring

*-admin* PATH
	Admin socket of a registry: admin.sock in its -data-dir, or the -admin PATH that it was started with. Default:
	REGFAST\_ADMIN in the environment.

## Options of force-leave

*-prune*
	Forget the member at once, instead of in 24 hours.

## Options of keyring

*-relay-factor* N
	Let this many other nodes repeat each answer, in case one is lost. Default: 0.

; end generated

# EXIT STATUS

*0*
	Success.

*1*
	Failure, described on standard error. For *verify*: the registries differ.

*2*
	Usage error.

*3*
	No such group or member, or the group has no member in its ring.

*4*
	No registry is available. For *verify*: at least one is not.

*run* exits with the status of its program; _docs/guides/registration.md_ lists its own codes.

# SEE ALSO

*registry*(1), *regfast-bench*(1), *regfast*(3), and the manual, which starts at _docs/README.md_.
_docs/reference/placements.md_ describes the values of *-placement*.
