// SPDX-License-Identifier: MIT

package regfast

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	probeTimeout    = time.Second
	maxOwnAddresses = 16
	earlyUpdates    = 5 // the list of registries may arrive after the first request
)

var (
	loopbacks = []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()}
	// Documentation addresses (RFC 5737, RFC 3849), which only the default route matches.
	remotes = []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}
)

// A guess finds the address of a member that has given only its port.
//
// It starts from the source address of a connection to a registry, and keeps that while the host has it.
// If that is a loopback address, but other hosts can reach the cluster, it takes this host's address
// toward the cluster. The member advertises this address unless its server listens only elsewhere.
type guess struct {
	port uint16

	mu           sync.Mutex // is held during probes, so it precedes the registration's
	source       netip.Addr // of the latest connection
	registryPort uint16
	own          netip.Addr
	isRouted     bool       // own is known to lead to a registry
	open         netip.Addr // at which the server has accepted a connection; may be zero
}

// newGuess returns nil if a valid address has a host.
func newGuess(addr string) *guess {
	host, port, _ := net.SplitHostPort(addr)
	if host != "" && !net.ParseIP(host).IsUnspecified() {
		return nil
	}
	number, _ := strconv.ParseUint(port, 10, 16)
	return &guess{port: uint16(number)}
}

func ipOf(ip net.IP) netip.Addr {
	addr, _ := netip.AddrFromSlice(ip)
	return addr.Unmap()
}

// isPublic reports whether another host can use an address.
func isPublic(ip netip.Addr) bool { return ip.IsGlobalUnicast() || ip.Is4() && ip.IsLinkLocalUnicast() }

func isOwn(ip netip.Addr) bool {
	probe, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	if err == nil {
		probe.Close()
	}
	return err == nil
}

// listens counts silence as a server whose accept queue is full. A closed port refuses at once.
func listens(ip netip.Addr, port uint16) bool {
	probe, err := net.DialTimeout("tcp", netip.AddrPortFrom(ip, port).String(), probeTimeout)
	if err == nil {
		probe.Close()
	}
	var netErr net.Error
	return err == nil || errors.As(err, &netErr) && netErr.Timeout()
}

// ownAddresses returns the public addresses of this host: the sources of the routes to the peers and of
// the default routes, and then those of the interfaces, with IPv4 first. It sends no packets.
func ownAddresses(peers ...netip.Addr) (own []netip.Addr) {
	add := func(ip netip.Addr) {
		if isPublic(ip) && len(own) < maxOwnAddresses && !slices.Contains(own, ip) {
			own = append(own, ip)
		}
	}
	for _, peer := range slices.Concat(peers, remotes) {
		if route, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(peer, 9))); err == nil {
			add(ipOf(route.LocalAddr().(*net.UDPAddr).IP))
			route.Close()
		}
	}
	var assigned []netip.Addr
	interfaces, _ := net.Interfaces() // after an error the routes must suffice
	for _, each := range interfaces {
		if each.Flags&net.FlagRunning == 0 { // such as a bridge without containers
			continue
		}
		addrs, _ := each.Addrs()
		for _, addr := range addrs {
			if network, ok := addr.(*net.IPNet); ok {
				assigned = append(assigned, ipOf(network.IP))
			}
		}
	}
	slices.SortStableFunc(assigned, func(a, b netip.Addr) int { return a.BitLen() - b.BitLen() })
	for _, ip := range assigned {
		add(ip)
	}
	return own
}

// publicAddresses returns the given and learned registries that are not at loopback addresses.
func (r *registries) publicAddresses() (ips []netip.Addr) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range slices.Concat(r.given, r.learned) {
		if addr, err := netip.ParseAddrPort(t.addr); err == nil && isPublic(addr.Addr()) {
			ips = append(ips, addr.Addr())
		}
	}
	return ips
}

func (g *guess) chooseOwn(registries *registries) {
	isUsable := g.own.IsValid() && !g.own.IsLoopback() && isOwn(g.own)
	if isUsable && g.isRouted {
		return
	}
	if !isUsable {
		g.own = g.source
	}
	peers := registries.publicAddresses()
	g.isRouted = !g.source.IsLoopback() || len(peers) > 0
	if !g.source.IsLoopback() || isUsable && !g.isRouted {
		return
	}
	own := ownAddresses(peers...)
	hasRegistry := func(ip netip.Addr) bool { return listens(ip, g.registryPort) }
	if len(own) > 0 && (g.isRouted || slices.ContainsFunc(own, hasRegistry)) {
		g.own = own[0]
	}
}

// findServer returns the first address at which the server listens, or else own. An address that is open
// is not tried again, so repeated calls make no connections to the server.
func (g *guess) findServer() netip.Addr {
	if g.open == g.own {
		return g.own
	}
	candidates := slices.Concat([]netip.Addr{g.own}, ownAddresses(), loopbacks)
	if g.own.IsLoopback() {
		candidates = slices.Concat([]netip.Addr{g.own}, loopbacks, ownAddresses())
	}
	for range 2 { // it may have begun to listen after a better address had refused
		i := slices.IndexFunc(candidates, func(ip netip.Addr) bool { return ip == g.open || listens(ip, g.port) })
		if i < 0 {
			g.open = netip.Addr{}
			return g.own
		}
		g.open = candidates[i]
	}
	return g.open
}

// updateAddr completes an address without a host, and reports whether the server listens there. cn is
// about to carry a request, or is nil.
func (r *Registration) updateAddr(cn *conn) bool {
	g := r.guess
	g.mu.Lock()
	defer g.mu.Unlock()
	if cn != nil {
		g.source = ipOf(cn.socket.LocalAddr().(*net.TCPAddr).IP)
		g.registryPort = uint16(cn.socket.RemoteAddr().(*net.TCPAddr).Port)
	}
	if !g.source.IsValid() {
		return false
	}
	r.mu.update(func() {
		if r.hasRecovered { // a server that has restarted may listen elsewhere
			g.open, r.hasRecovered = netip.Addr{}, false
		}
	})
	g.chooseOwn(&r.client.registries)
	addr := netip.AddrPortFrom(g.findServer(), g.port).String()
	r.mu.update(func() { r.fields.addr = addr })
	return g.open.IsValid()
}

// awaitServer updates the address until the server listens. From then on the renewals do that.
func (r *Registration) awaitServer() {
	if r.mu.await(r.ctx, func() bool { return r.sequence > 0 }) != nil {
		return
	}
	for n := 0; sleep(r.ctx, backoff(n, 100*time.Millisecond, time.Second)); n++ {
		if r.updateAddr(nil) && n >= earlyUpdates {
			return
		}
	}
}
