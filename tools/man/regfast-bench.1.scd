regfast-bench(1)

# NAME

regfast-bench - benchmark a registry or the host

# SYNOPSIS

*regfast* *bench* _BENCHMARK_ [_OPTION_]...

*regfast* *bench* *load* [*-registries* _HOST:PORT_] [*-group* _GROUP_] [_OPTION_]...

# DESCRIPTION

*regfast bench load* measures a running registry: its throughput and latency. *regfast bench client* measures what an
application gets from it through libregfast.
The other benchmarks measure the limits of the host, compare servers, and time single lookups. *regfast bench*
lists them.

A registry:

*load*
	Sends match requests to a registry. Compares each answer with a ring that it builds from the group's members,
	with their pins and the points that they have disabled to rebalance.
	With *-ca* _FILE_ it connects with TLS, and with *-token-file* _FILE_ it sends a token, as *regfast*(1) does.
	*-protocol* _registry-grpc_ or _registry-http_ selects another protocol. With *-pid* _PID_ it also measures the CPU
	time of a server on this host, and with *-idle* _N_ its memory.

	*-zone* _ZONE_ looks up the keys among the members of a zone, or among all if it has none. *-spread* lets the
	registry spread hot keys. An answer that does not claim to be the owner may then be any of those members.

	Answers during a change of the group are skipped. With gRPC and HTTP, an answer that differs is wrong only if the
	group does not change in the rest of the run. HTTP answers with a fencing token or with escaped characters count as
	wrong. Use *-check=false* then.

	*-groups* _N_ spreads the keys over the groups _GROUP_-00000 and up, with the binary protocol or HTTP. All answers
	are compared with the ring of the first, so the groups must have the same members. If one changes during the run,
	all answers that differ are skipped.

*client*
	Looks up keys through libregfast, and prints the rate and the latency percentiles of each kind of call:

	- *regfast_match*(3) from one thread, and from *-callers* threads that share a _background_ client.
	- *regfast_submit_match*(3) from one event loop, which keeps *-in-flight* calls in flight.
	- *regfast_match_many*(3) with *-batch* keys. The rate counts keys, and the latency is that of the whole call.
	- *regfast_local_match*(3) in a local copy. One lookup in 64 is timed, and its latency includes reading the clock.
	  This row warms up for a second longer, so that the copy has its lookup table.

	TLS and tokens work as for *load*. Each answer is compared with the ring that the group had at the start of its row,
	and the rates include that comparison. An answer that differs is skipped if the group has changed since then. The
	first wrong answer or failed call ends the benchmark, without a report.

*members*
	Adds a group of many fake members to a running registry and answers the registry's probes for all of them. Stop it
	with a signal. With *-churn* _DURATION_ members fail and come back.

The host:

*ceiling*
	Puts the load on a small server that answers every request with the same bytes. No registry can be faster on this
	host.

*respond*
	Runs that server alone, for load from another host: *regfast bench load -protocol ceiling*.

*compare*
	Measures ceiling, a registry with each engine, and the peers that are installed. Starts all of
	them, measures them in turn at each point of a grid, and shows the median of the rounds.
	It prints the options and the version of each peer to standard error.

	- *-protocols* _LIST_: the protocols to measure. _binary_, the default, has the peers valkey-server and memcached.
	  If valkey-server is not in *PATH*, redis-server takes its place.
	  _grpc_ has grpc-go, which needs the packages golang-go and golang-google-grpc-dev. In the directory of a
	  Go module that requires grpc-go, that version is used instead. _http_ has nginx.
	- *-groups* _N_: registers _N_ groups of *-members* leases each, and looks up keys in all of them in random order.
	- *-idle* _N_: also measures each server's memory with _N_ open connections, after one request on each.
	- *-tls*: also measures each registry with TLS and a token, and nginx with the same certificate, in rows that end in
	  _-tls_. The files are temporary. The members are leases, so the run may take an hour at most.
	- *-baseline* _PATH_: also measures another registry program, such as an older one.

	The report shows requests per second of server CPU time. Polling would inflate that time, so
	the registry runs with *-busy-poll 0*. *-registry-args* can change that, and the report names the setting.

A cluster:

*scale*
	Starts three registries, and three *etcd*(1) nodes with a lease and a key for each member. Measures them in
	interleaved rounds, and shows the medians and their ratios. *-peers=false* leaves etcd out. *-baseline* _PATH_ also
	measures another registry program, such as an older one. With *-etcd-store* the registries keep their leases in etcd.

	The members hold their leases, and renew them during all rows, as the libraries do. The TTL is 30 seconds, and the
	benchmark fails if a lease lapses. *-members-per-connection* leases share a connection. CPU time is the sum of the three
	nodes, without their store. *-rows* _LIST_ selects from:

	- _propagation_: the time from a write at one node until a watcher on another has it, at 20 changes a second.
	- _registration_: the rate at which *-members* in *-groups* register, with 100 in flight, and the CPU time for one. That
	  includes the renewals of the earlier ones.
	- _change_: the CPU time of one change in a group of *-matched-members*, and in one of 100, beyond that of the renewals.
	  Each registry answers a lookup after it.
	- _memory_: the resident memory of a node, after each registry has answered a lookup in each group, and its growth for
	  each member.
	- _rest_: CPU use with only renewals, in percent of one CPU, and the rate of the renewals that succeed.
	- _disk_: the bytes that a registry writes to its data directory for one change. It is measured at 20 changes a second,
	  and in a burst of two changes for each member, which includes compaction. etcd has no such figure.
	- _join_: the time until a fourth node has all members.
	- _watchers_: the CPU time and the delay until one change has reached all *-watchers* of one node. The CPU time excludes
	  that of the renewals.

Single lookups, without a network:

*ring*
	Measures one lookup in the ring of regfast, and in the same points by binary search and by an index. Also shows the
	memory for each point, and the time to build a ring and to add one member.

*local*
	Measures *regfast_local_match*(3), which answers in the caller's own process, with a stable and with a
	changing group. Also counts its system calls and allocations.

# LOAD

*Closed loop*, the default: _-depth_ requests are in flight on each of _-connections_ connections. The next request goes out
when one is answered. This finds the greatest throughput.

*Open loop*, with *-rate* _R_: requests are due at fixed times, and their latency counts from that time. If the registry stops
for a second, every request of that second counts as slow. Use it to measure latency. Several rates, separated by commas, are
measured in turn. A line that begins with _warning_ reports each of these cases:

- The rate was not sustained: the replies fell behind by more than 2 % of the run, plus 50 ms and a round trip, or all requests
  had to wait for *-depth*. A run of less than 250 ms is too short to tell.
  Requests that are still unsent 2 seconds after the end count as slow, but not as errors.
- More than 1 % of the requests waited in the generator, because *-depth* requests were in flight.
- The generator itself was late by at least half of the p99 or of the maximum.

*load* and *ceiling* also print the rate, p99 and maximum of the replies that arrived in each second. The last second
includes the latencies of the requests that were outstanding at its end.

# OPTIONS

*regfast bench* _BENCHMARK_ *--help* lists the options of a benchmark. Every report has:

*-json*
	Prints an object with _version_, _command_, _environment_ (the host, the build, _warnings_) and _results_.
	A result has _name_ (such as ceiling, registry, registry-grpc, nginx), _engine_ (uring, epoll or null), _connections_, _depth_, _threads_,
	_requests_per_second_, _p50_us_, _p99_us_, _p999_us_, _max_us_, _errors_, _tls_ (the negotiated group and cipher suite, or null) and more.
	Entry _i_ of _quantiles_us_ is the latency that one in 10^(_i_/12) requests reaches.
	Each entry of _seconds_ has _end_s_, _requests_per_second_, _p99_us_ and _max_us_. The warnings follow from _sustained_ (true, false or null),
	_unsent_, _depth_limited_, _send_delay_max_us_, _generator_delay_p99_us_ and _generator_delay_max_us_.
	Results of *compare* have _requests_per_cpu_second_, _server_cpus_, _server_busy_poll_, _peer_version_, _idle_kib_ and _idle_bytes_each_.

	A result of *client* has _call_, _threads_, _keys_in_flight_, _lookups_per_second_, _lookups_, _checked_, _skipped_,
	_p50_us_, _p99_us_, _p999_us_ and _max_us_.

	A result of *ring* has _members_, _replicas_, _method_, _ns_single_, _ns_batch_, _bytes_per_point_, _build_ms_, _add_ms_,
	_memcpy_ms_ and _max_over_mean_.

	A result of *scale* has _row_, _name_, _title_, _unit_, and the objects _medians_, _ratios_ and _rounds_. Their keys
	are _regfast_, _baseline_ and _etcd_, and a ratio is the median of regfast over that of the key. The report of
	*compare* has _ratios_ beside its _results_.

*-csv*
	Prints one result per line, after a header. Not for *scale*, *ring* and *local*.

*-plot* _FILE_
	Also plots the results as SVG: throughput against depth, and latency at each percentile; for *scale*, each round.
	With several rates, it draws p50, p99 and p99.9 over the achieved rate instead. For one server or one load, it adds each second.
	Needs *gnuplot*(1). Not for *client*, *ring* and *local*.

*-quick*
	For *ring* and *local*: smaller groups and few rounds. This checks that they work; the figures mean little.

# FILES

The benchmarks are one program, _libexec/regfast/bench_, beside the _bin_ that has *regfast*. A system may have it in a
package of its own. *regfast bench* says if it is not installed.

Two scripts beside it need *python3* in the PATH, version 3.9 or later. _compare.py_ is *compare*, and _report.py_ makes the
tables, CSV and plots. The other benchmarks run without Python if they have *-json* and no *-plot*.

# EXIT STATUS

*0*
	Success.

*1*
	The benchmark failed or observed errors: wrong answers, error replies, lost connections.

*2*
	Usage error.

*4*
	No server answers.

*130*
	Interrupted by Ctrl-C. *load*, *ceiling* and *client* first print their figures so far, and *compare* its completed rounds.

# EXAMPLES

Measure the registry on this host with the keys of the group web:

	regfast bench load -group web

Find the best call of libregfast for a program with 16 threads:

	regfast bench client -s 10.0.0.1:9800 -group web -callers 16

Measure the latency of a registry at 200 000 requests a second, as JSON:

	regfast bench load -s 10.0.0.1:9800 -group web -rate 200000 -depth 1024 -json

Compare the binary protocol with its peers, and plot the results:

	regfast bench compare -duration 3s -plot compare.svg

Compare gRPC with grpc-go and HTTP with nginx, in speed and in memory:

	regfast bench compare -protocols grpc,http -grid 64x1,8x32 -idle 10000

Compare lookups among a million members with Valkey and memcached, which get a million keys:

	regfast bench compare -groups 10000 -keys 1000000 -grid 8x32

Compare the memory and the propagation delay with those of an older release:

	regfast bench scale -peers=false -rows memory,propagation -baseline /opt/regfast-0.6.0/bin/registry

# SEE ALSO

*regfast*(1), *registry*(1)
