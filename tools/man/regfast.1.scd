regfast(1)

# NAME

regfast - which member of a group has a key? Asks a service registry, or registers a service

# SYNOPSIS

*regfast* [_OPTION_]... [_COMMAND_ [_ARGUMENT_]...]

# EXAMPLES

What does the registry on this machine know? On a terminal:

```
$ regfast
GROUP           MEMBER  ADDR            STATE
registry-group  r1      127.0.0.1:9800  alive
web             web-1   10.0.0.7:80     alive
                web-2   10.0.0.8:80     failed
                web-3   10.0.0.9:80     alive
```

Which member of the group _web_ has the keys _alice_ and _bob_?

```
$ regfast match web alice bob
KEY    MEMBER  ADDR
alice  web-1   10.0.0.7:80
bob    web-3   10.0.0.9:80
```

Why, and who is next?

```
$ regfast explain web alice
alice -> web-1 (alive), next web-3
```

What would happen if _web-3_ went?

```
$ regfast what-if web -remove web-3
```

Start a service, and keep it in the group _web_ while it answers:

```
$ regfast run -group web -port 8081 -check http://:8081/health -- ./service --port 8081
```

Register a service that cannot do it itself, for as long as the command runs:

```
$ regfast register -group web -id web-4 -addr 10.0.0.10:80 -registries 10.0.0.1
```

# OUTPUT

On a terminal, lists have a header and colours, and long names are cut to fit the width. Set *NO_COLOR* to any value for no colours.

In a pipe or a file, each line has all its values in full, with tabs between and without a header. Use that form in scripts, or *-json*. *explain*,
*what-if* and *verify* print the same tables everywhere: scripts use their JSON.

Other members choose their names. If a name has bytes that a terminal would obey, as control characters, each is printed as
\\xNN.

# COMMANDS

Without a command, *regfast* prints the groups of the registry with their members: GROUP, ID, ADDR and STATE. On a terminal it leaves out members that left,
and shows at most 20 members of a group. If no registry answers, it prints the list of commands.

## Ask a registry

*match* _GROUP_ _KEY_...
	Prints KEY, ID and ADDR: the member that has each key. The _KEY_ - stands for standard input, where each line is a key, also an empty one.

*match* *-placement* _RULE_ *-servers* _SERVER_[=_WEIGHT_][@_HASH\_KEY_],... _KEY_...
	Prints KEY and SERVER: the server that another program chooses. No registry is asked. PLACEMENTS lists the rules.

	Write each _SERVER_ as the program's file does. _WEIGHT_ is 1 by default, 1000 for _v1_ and _crc32_; give 0 for a server that is down.
	_HASH\_KEY_ is the server's name in twemproxy, or its _id_ in HAProxy. For _haproxy_ a _SERVER_ that is a number is that id, and the others are
	numbered in the order of the list.

*owners* _GROUP_ _KEY_ _N_
	Prints ID and ADDR of the first _N_ members for a key: the one that has it, then those that would get it if the members before them went.

*members* _GROUP_
	Prints ID, ADDR, WEIGHT, STATE, HEALTH and IN RING of each member. A member with twice the weight gets twice as many keys. The states:

	_alive_ gets keys. _leaving_ has said that it leaves,
	and still gets keys. _draining_ finishes its work, and gets no keys. _failed_ does not answer, and gets no keys. _left_ has left, and gets no keys.

	HEALTH is _healthy_ or _unhealthy_. An unhealthy member is not in the ring, unless no member of its group is healthy (panic mode).

*groups* [*-all*]
	On a terminal: prints each group with its placement and the number of members that get keys (IN RING), that are unhealthy, and that failed.
	Groups without living members are left out, unless *-all* is given.

	In a pipe: prints NAME, MEMBERS, IN RING, VERSION, DIGEST and PLACEMENT of all groups. MEMBERS includes those that failed or left, IN RING counts those that get
	keys. Registries with equal digests give equal answers.

*watch* _GROUP_
	Prints TIME, CHANGE, ID, ADDR, WEIGHT and STATE, until Ctrl-C or SIGTERM: first a line for each member that is _present_, then one for each
	that is _new_, has _changed_ or is _forgotten_.

	If the registry goes away, *watch* continues with the next one of *-s*. It says on standard error when no registry answers (_stale_) and when one does
	again (_live_). If a registry that has just started does not know the members, it keeps them and says so (_refused_).

## Register a service

*run* *-group* _GROUP_ *-port* _PORT_ *--* _PROGRAM_ [_ARGUMENT_]...
	Starts the program, and joins the group when the port answers. When the program ends, the member leaves, and the command ends with the
	program's exit code. It can be process 1 of a container. Its own lines go to standard error.

	On SIGTERM, SIGINT or SIGQUIT the member gives its keys away. The program gets the signal after *-drain*, and is killed after *-grace*.
	Each further one of these signals ends the current wait. Other signals are passed on at once. No process of the program outlives the command.

*register* *-group* _GROUP_ *-id* _ID_ *-addr* _HOST:PORT_ *-registries* _HOST:PORT_,...
	Joins the cluster as a member of the group, and leaves on Ctrl-C or SIGTERM. If another node already uses the id, the command waits until
	the id is free. A second signal ends it at once.

## Look into it

*explain* _GROUP_ _KEY_ [*-verbose*]
	Prints the member that has the key, who takes over if that one goes, and everybody's share of all keys. *-verbose* adds the key's hash and its
	place on the ring. The answer is computed from the list of members and compared with the registry's: if they differ, the command fails.

*what-if* _GROUP_ [*-remove* _ID_]... [*-add* _ID_[:_WEIGHT_][@_HASH\_KEY_]]... [*-weight* _ID_=_N_]...
	Prints how many keys a change of the group would move, from whom to whom, and everybody's share before and after. Nothing is changed. The table has
	the 50 largest moves, *-json* all of them.

*import* _FILE_ [*-format* _PROGRAM_]
	Reads a configuration of _nginx_, _haproxy_ or _twemproxy_; *-format* says which, if the guess is wrong. Prints each upstream, backend or pool,
	the *-placement*, *-hash-key* and *-weight* with which its servers should register, and which keys would then move, and why. Nothing is changed.

	Includes of nginx are followed, from the folder of _FILE_. Variables, templates and conditions are not evaluated. Lines that were not understood are
	named on standard error, and the rest is read. Join several files of HAProxy first: *regfast import <(cat \*.cfg)*. Exits with 1 if a line was not
	understood, and with 3 if the file has no pool.

*verify* [*-wait* _SECONDS_]
	Asks every registry of the cluster what it knows. Prints who agrees with the majority, who differs and in which group, and who does not answer. It
	finds the registries by asking the one of *-s*: if the cluster has split, ask on each side.

*info*
	Prints what the registry says about itself: NAME and VALUE. *registry -list-metrics* explains the counters.

## Operate the cluster

These commands use the admin socket of a registry. Run them on its machine, as its user.

*forget* _NAME_ [*-prune*]
	Declares that a failed member has left: nobody tries to reach it any more. Prints ID and STATE. Fails if the member is alive. Others remember the
	member for 24 hours, or with *-prune* not at all.

*keys* *list* | *install* _KEY_ | *use* _KEY_ | *remove* _KEY_
	Changes the keys that encrypt gossip, on every node. To replace a key: *install* the new one, *use* it, *remove* the old one. Wait for each step to
	succeed. *list* prints KEY, the number of nodes that have it, and the number that encrypt with it. A step that failed on some nodes can be repeated.

## Measure

*ping*
	Prints which registry answers, and how long one request takes.

*bench* [_BENCHMARK_ [_OPTION_]...]
	Measures a registry, or what this machine can do. Without a benchmark, it lists them. See *regfast-bench*(1).

## Help

*help* [_COMMAND_]
	Prints the list of commands, or the options of one with an example. *regfast* _COMMAND_ *-help* does that too.

*complete* *--* _WORD_...
	Prints what may stand in place of the last _WORD_. The completion of *bash*, *zsh* and *fish* uses this.

# OPTIONS

Write options with one dash or two, before or after the command, and their value as the next argument or after "=". *--* ends the options.

*-s* _HOST:PORT_,...
	Registries to ask, in this order, by their client addresses. Default: _127.0.0.1:9800_. The port may be left out if it is 9800.

*-timeout* _MS_
	Longest wait for an answer, in milliseconds. Default: 3000; 600 without a command; 60000 for *forget* and *keys*.

*-json*
	Print JSON.

*-help*, *-h*
	Print help.

*-version*
	Print the program's version.

## Of one command

*-admin* _PATH_
	For *forget* and *keys*: the admin socket of a registry: _admin.sock_ in its *-data-dir*, or the *-admin* _PATH_ that it was started with. Default: the environment variable
	*REGFAST_ADMIN*.

*-all*
	For *groups*: show groups without living members too.

*-verbose*
	For *explain*: show the key's hash and its place on the ring too.

*-remove* _ID_, *-add* _ID_[:_WEIGHT_][@_HASH\_KEY_], *-weight* _ID_=_N_
	For *what-if*: a member that goes, one that joins, and one whose weight changes to _N_. All may be repeated. Without _WEIGHT_ a member joins with what
	it had before, or 1000, or 10000 if most members have that. An _ID_ with a colon needs its _WEIGHT_, and one with an @ needs a last @.
	With the placement of another program the default weight is 1, and a new member needs _HASH\_KEY_: its address, or its *-hash-key*.

*-wait* _SECONDS_
	For *verify*: retry for up to this many seconds while registries differ or do not answer. Default: 5.

*-prune*
	For *forget*: forget the member at once, instead of in 24 hours.

*-relay* _N_
	For *keys*: let this many other nodes repeat each answer, in case one is lost. Default: 0.

## Of run

*-port* _PORT_
	The port of this machine at which the program listens. Without it, the program has to answer at *-addr*. Give both if a port is forwarded.

*-restart*
	Start the program again whenever it ends by itself: after 1 s, 2 s, 4 s, up to 60 s. After a run of 60 s the pauses begin again at 1 s.

*-grace* _MS_
	Time that the program gets to end, before it is killed. Default: 5000.

For *run*, *-id* is _HOSTNAME_-_PORT_ by default, *-addr* is this machine with *-port*, and *-registries* is _127.0.0.1:9800_.

## Of run and register

*-check* tcp|_URL_|_COMMAND_|none
	_tcp_ passes if the service's port takes a connection; it does not notice a service that hangs. A _URL_ with http:// passes with a
	status from 200 to 399; with https://, the certificate is not verified. A _COMMAND_ for /bin/sh passes with exit code 0. After three failed checks in a row the member is _unhealthy_, and gets
	no keys. After one good check it has them back. If all members of a group are unhealthy, all keep their keys. Default: _tcp_ for *run*,
	_none_ for *register*.

*-check-interval* _MS_
	Time from one check to the next. A check fails after half of this time. When a healthy member fails a check, the next ones come
	twice as often. Default: 1000.

*-group* _GROUP_, *-id* _ID_, *-addr* _HOST:PORT_
	The group to join, the member's name, which is unique in the cluster, and the service's address, which clients are given. Without a
	host the command takes the address that this machine uses towards the first of *-registries*, or otherwise towards other networks,
	and follows when the machine gets another one.

*-registries* _HOST:PORT_,...
	Addresses of registries, for gossip or for clients. They are tried until one answers.

*-bind* _HOST:PORT_, *-bind-advertise* _HOST:PORT_
	Own gossip address, and the one that the others are told. Default: all addresses with any free port, and the address of *-bind*.
	Without both options the port is on 127.0.0.1, as long as *-registries* and the gossip of all members are on loopback.

*-weight* _N_
	Weight, 1 to 65535. Default: 1000; 10000 if a Go registry is in the cluster, or if most living members of the group have
	10000. A Go registry has one weight for a whole group, so beside it the command refuses any weight but 10000.
	With a placement other than _v1_ and _crc32_ the default is 1, as in the program that the placement follows.

*-placement* _RULE_
	The rule that gives the group's keys to its members: _v1_, _crc32_, _nginx_, _ketama_, _ring\_hash_ or _haproxy_. Give all
	members of a group the same one. Default: the *-placement* of the registries.

*-hash-key* _TEXT_
	The member as the placement's program knows it: the address in a _server_ line of nginx, the name of a server in twemproxy,
	or its number in HAProxy. Default: *-addr*. The placements _v1_ and _crc32_ use the id instead.

*-drain* _MS_
	Finish for this long before leaving: the member gets no new keys, and ends what it has begun. Beside a Go registry
	the member leaves first, and the command then waits for this long. Default: 2000 for *run*, 0 for *register*.

*-keyring-file* _FILE_
	File with the cluster's keys for gossip: a JSON array of base64 texts as serf writes it, mode 0600.

*-encrypt* _KEY_
	The cluster's key for gossip, instead of a file: base64 of 16, 24 or 32 bytes. Other users of the machine can see it in the list of processes.
	Default: the environment variable *REGFAST_ENCRYPT*, which they cannot see. The program and its checks do not inherit it.

*-label* _NAME_
	The cluster's label, if it has one.

*-profile* lan|wan|local
	Timing of gossip, equal on all nodes. Default: _lan_.

# PLACEMENTS

The values of *-placement*. _PLACEMENTS.md_ in the documentation has the exact rules and their limits.

*v1*, *crc32*
	The rule of regfast, and that of the Go registry.

*nginx*
	nginx with _hash KEY consistent_.

*ketama*[:_HASH_][*:npm*][*:tag=*_XY_]
	Alone: libmemcached with weights. With *npm*: the packages memcached and hashring. For twemproxy give its _hash_ and _hash\_tag_, as in
	_ketama:fnv1a\_64:tag={}_. Its default is _fnv1a\_64_; the default here is _md5_.

*ring_hash*
	gRPC.

*haproxy*[:_HASH_[*:avalanche*]]
	HAProxy with _hash-type consistent_ and the words that follow it.

*ketama_plain*, *uhashring*
	libmemcached without weights, and Python's uhashring.

# EXIT STATUS

*0*
	Done.

*1*
	Failed; standard error says why. Also: registries differ (*verify*).

*2*
	Wrong usage.

*3*
	No such group or member, or the group has no living member.

*4*
	No registry answers; for *verify*, some do not.

*run* ends with the exit code of its program, or with 128 + _N_ if signal _N_ has ended the program. Its own codes are *2* for wrong usage, *125*
if the port is taken or the member is refused, *126* if the program cannot be started, and *127* if the program is not found.

# SEE ALSO

*registry*(1), *regfast-bench*(1), *regfast*(3)
