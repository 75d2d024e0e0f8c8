#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Caddy 2.11.2: in a route block, a directive runs although the request no longer satisfies its matcher.
#
# Expected: directives run in order, and each matcher sees the request as the earlier directives left it. Caddy 2.6.2
#           does that.
# Seen:     adjacent directives with the same matcher are merged, and the matcher is evaluated only once. So "set the
#           header if it is missing; refuse if it is still missing" refuses every request that came without it.
# For you:  put a directive that changes what its matcher tests into a route block of its own.
#
# Installs the package in a temporary folder. Exit code: 0 as seen, 1 it behaves differently now, 2 no package.
set -euo pipefail
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null && wait; rm -rf "$work"' EXIT
cd "$work"
micromamba create -q -y -p "$work/env" -c conda-forge caddy=2.11.2 >/dev/null || exit 2

cat >Caddyfile <<END
{
	admin off
}
http:// {
	bind unix/$work/socket
	@missing header !Owner
	route /adjacent {
		request_header @missing Owner a
		respond @missing "missing"
		respond "set"
	}
	route /nested {
		route {
			request_header @missing Owner a
		}
		respond @missing "missing"
		respond "set"
	}
}
END
HOME=$work env/bin/caddy run 2>/dev/null &

get()
{
    curl -s --noproxy '*' --retry 30 --retry-delay 1 --retry-all-errors --unix-socket socket "http://localhost/$1"
}
adjacent=$(get adjacent) nested=$(get nested)
echo "adjacent directives: the header is $adjacent; with a nested route: it is $nested"
[[ $adjacent == missing && $nested == set ]]
