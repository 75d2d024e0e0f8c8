// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"errors"
	"fmt"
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
	// The address is updated at least earlyUpdates times, because the list of registries may arrive after the
	// first request.
	earlyUpdates = 5
)

var (
	loopbacks = []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()}
	// remotes are documentation addresses (RFC 5737, RFC 3849), which only the default route matches.
	remotes = []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}
)

// An addrDetector finds the address of a member that has given only its port.
//
// It starts from the source address of a connection to a registry, and keeps that while the host has it.
// If that is a loopback address, but other hosts can reach the cluster, it takes this host's address
// toward the cluster. The member advertises this address unless its server listens only at another address
// that the cluster can use. Other hosts would take a loopback address for their own.
type addrDetector struct {
	port uint16

	// mu is held during probes, so it must be locked before the registration's mu.
	mu sync.Mutex
	// sourceIP and registryPort describe the latest connection to a registry.
	sourceIP     netip.Addr
	registryPort uint16
	hostIP       netip.Addr
	// isRouted is set if hostIP is known to have a route to a registry.
	isRouted bool
	// serverIP is the address at which the server has accepted a connection, or the zero value.
	serverIP netip.Addr
	// loopbackIP is set while the server has been found only at that address, which is not advertised.
	loopbackIP netip.Addr
}

// newAddrDetector returns the detector for a valid address, or nil if the address already has a host.
func newAddrDetector(addr string) *addrDetector {
	host, port, _ := net.SplitHostPort(addr)
	if host != "" && !net.ParseIP(host).IsUnspecified() {
		return nil
	}
	number, _ := strconv.ParseUint(port, 10, 16)
	return &addrDetector{port: uint16(number)}
}

func ipOf(ip net.IP) netip.Addr {
	addr, _ := netip.AddrFromSlice(ip)
	return addr.Unmap()
}

// isPublic reports whether another host can use an address.
func isPublic(ip netip.Addr) bool {
	isLinkLocalIPv4 := ip.Is4() && ip.IsLinkLocalUnicast()
	return ip.IsGlobalUnicast() || isLinkLocalIPv4
}

// isLocalIP reports whether an address is assigned to this host, and so is the source of the route to itself.
// Binding alone proves nothing, because of ip_nonlocal_bind. It serves to select a secondary IPv4 address, and in
// IPv6 it would turn off the check of the source.
func isLocalIP(ip netip.Addr) bool {
	var source *net.UDPAddr
	if ip.Is4() {
		source = net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0))
	}
	probe, err := net.DialUDP("udp", source, net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 9)))
	if err != nil {
		return false
	}
	defer probe.Close()
	return ipOf(probe.LocalAddr().(*net.UDPAddr).IP) == ip
}

// listens reports whether a TCP server listens at an address. A timeout counts as a server whose
// accept queue is full, because a closed port refuses at once.
func listens(ip netip.Addr, port uint16) bool {
	probe, err := net.DialTimeout("tcp", netip.AddrPortFrom(ip, port).String(), probeTimeout)
	if err != nil {
		netErr, ok := errors.AsType[net.Error](err)
		return ok && netErr.Timeout()
	}
	probe.Close()
	return true
}

// sourceToward returns the source address of the route to a peer, or the zero value. It sends no packets.
func sourceToward(peer netip.Addr) netip.Addr {
	route, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(peer, 9)))
	if err != nil {
		return netip.Addr{}
	}
	defer route.Close()
	return ipOf(route.LocalAddr().(*net.UDPAddr).IP)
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
		add(sourceToward(peer))
	}
	for _, ip := range interfaceAddresses() {
		add(ip)
	}
	return own
}

// interfaceAddresses returns the addresses of the running interfaces, with IPv4 first.
func interfaceAddresses() []netip.Addr {
	var assigned []netip.Addr
	// After an error, the caller still has the source addresses of the routes.
	interfaces, _ := net.Interfaces()
	for _, each := range interfaces {
		// A bridge without containers, for example, has an address but is not running.
		if each.Flags&net.FlagRunning == 0 {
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
	return assigned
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

// chooseHostIP updates this host's address toward the cluster.
func (d *addrDetector) chooseHostIP(registries *registries) {
	isUsable := d.hostIP.IsValid() && !d.hostIP.IsLoopback() && isLocalIP(d.hostIP)
	if isUsable && d.isRouted {
		return
	}
	if !isUsable {
		d.hostIP = d.sourceIP
	}
	if !d.sourceIP.IsLoopback() {
		d.isRouted = true
		return
	}
	peers := registries.publicAddresses()
	d.isRouted = len(peers) > 0
	if isUsable && !d.isRouted {
		return
	}
	own := ownAddresses(peers...)
	if len(own) == 0 {
		return
	}
	hasRegistry := func(ip netip.Addr) bool { return listens(ip, d.registryPort) }
	if d.isRouted || slices.ContainsFunc(own, hasRegistry) {
		d.hostIP = own[0]
	}
}

// findServer sets serverIP to the first address at which the server listens. It does not probe that address
// again, so repeated calls make no connections to the server.
func (d *addrDetector) findServer() {
	if d.serverIP == d.hostIP {
		return
	}
	candidates := slices.Concat([]netip.Addr{d.hostIP}, ownAddresses())
	if d.hostIP.IsLoopback() {
		candidates = slices.Concat([]netip.Addr{d.hostIP}, loopbacks, ownAddresses())
	}
	// The second pass finds a server that began to listen after a better address had refused.
	for range 2 {
		i := slices.IndexFunc(candidates, func(ip netip.Addr) bool { return ip == d.serverIP || listens(ip, d.port) })
		if i < 0 {
			d.serverIP = netip.Addr{}
			return
		}
		d.serverIP = candidates[i]
	}
}

// findLoopbackServer reports once that the server listens only on loopback, unlike the cluster.
func (d *addrDetector) findLoopbackServer() bool {
	if d.serverIP.IsValid() || d.hostIP.IsLoopback() {
		d.loopbackIP = netip.Addr{}
		return false
	}
	if d.loopbackIP.IsValid() {
		return false
	}
	i := slices.IndexFunc(loopbacks, func(ip netip.Addr) bool { return listens(ip, d.port) })
	if i < 0 {
		return false
	}
	// The server may have begun to listen on all addresses after the others had refused.
	if d.findServer(); d.serverIP.IsValid() {
		return false
	}
	d.loopbackIP = loopbacks[i]
	return true
}

// updateAddr completes an address without a host, and reports whether the server listens there. cn is
// about to carry a request, or is nil.
func (r *Registration) updateAddr(cn *conn) bool {
	d := r.addrDetector
	d.mu.Lock()
	defer d.mu.Unlock()
	if cn != nil {
		d.sourceIP = ipOf(cn.socket.LocalAddr().(*net.TCPAddr).IP)
		d.registryPort = uint16(cn.socket.RemoteAddr().(*net.TCPAddr).Port)
	}
	if !d.sourceIP.IsValid() {
		return false
	}
	r.mu.update(func() {
		if r.hasRecovered {
			// A server that has restarted may listen at another address.
			d.serverIP = netip.Addr{}
			r.hasRecovered = false
		}
	})
	d.chooseHostIP(&r.client.registries)
	d.findServer()
	if d.findLoopbackServer() {
		r.log.Warn(fmt.Sprintf("regfast: the server listens only on loopback, which other hosts cannot reach: "+
			"let it listen at %s, or set the member's address to %s if all its clients are on this host",
			netip.AddrPortFrom(d.hostIP, d.port), netip.AddrPortFrom(d.loopbackIP, d.port)))
	}
	addr := netip.AddrPortFrom(cmp.Or(d.serverIP, d.hostIP), d.port).String()
	r.mu.update(func() { r.fields.addr = addr })
	return d.serverIP.IsValid()
}

// awaitServer updates the address until the server listens. From then on the renewals do that.
func (r *Registration) awaitServer() {
	if r.mu.await(r.ctx, func() bool { return r.sequence > 0 }) != nil {
		return
	}
	for n := 0; sleep(r.ctx, backoff(n, 100*time.Millisecond, time.Second)); n++ {
		isListening := r.updateAddr(nil)
		if isListening && n >= earlyUpdates {
			return
		}
	}
}
