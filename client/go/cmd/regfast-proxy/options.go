// SPDX-License-Identifier: MIT

package main

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"regfast"
)

// The values of -mode.
const (
	modeDelay = "delay"
	modeMove  = "move"
	modeCarry = "carry"
)

const privateNetworks = "127.0.0.0/8,10.0.0.0/8,100.64.0.0/10,172.16.0.0/12,192.168.0.0/16,::1/128,fc00::/7"

// The visitors of a few routers must not take the connections that a sidecar needs for its handover.
var defaultMaxConnections = map[string]int{"router": 10_000, "sidecar": 100_000}

type options struct {
	registries string
	client     regfast.Options
	service    regfast.Service // a router uses only Group and DrainDelay
	key        keySource

	listen, statusAddr string
	certificate        certificate
	memberTLS          *tls.Config // nil for plain HTTP
	trustedProxies     []netip.Prefix
	timeout, grace     time.Duration
	maxConnections     int
	bodyBuffer         int64

	isSidecar  bool
	program    []string // empty for a server that is already running
	port       int
	mode       string
	delay      time.Duration
	secrets    [2]string
	check      healthCheck
	stopSignal syscall.Signal // 0 for the one that was received
}

func parseOptions(command string, args []string) (*options, error) {
	o := &options{isSidecar: command == "sidecar"}
	flags := flag.NewFlagSet(command, flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	o.defineCommon(flags)
	if o.isSidecar {
		o.defineMember(flags)
		o.defineServer(flags)
		_ = o.setTrustedProxies(privateNetworks) // they are valid
	}
	if i := slices.Index(args, "--"); i >= 0 && o.isSidecar {
		args, o.program = args[:i], args[i+1:]
	}
	err := flags.Parse(args)
	if errors.Is(err, flag.ErrHelp) {
		fmt.Printf("%s\nOptions of the %s:\n", usage, command)
		flags.SetOutput(os.Stdout)
		flags.PrintDefaults()
	}
	if err != nil {
		return nil, err
	}
	if flags.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q; a sidecar's program follows --", flags.Arg(0))
	}
	if err := checkNumbers(flags); err != nil {
		return nil, err
	}
	if o.isSidecar {
		if err := o.completeSidecar(); err != nil {
			return nil, err
		}
	}
	return o, o.complete()
}

func (o *options) defineCommon(f *flag.FlagSet) {
	f.StringVar(&o.service.Group, "group", "", "The `GROUP` of the servers.")
	f.Func("key", "`SOURCE` of a request's key: query=NAME, header=NAME, cookie=NAME, segment=N or json=FIELD.\n"+
		"Append &missing=any to let any member serve requests without a key.", o.key.set)
	f.StringVar(&o.listen, "listen", "", "`HOST:PORT` for requests. Default for a sidecar: -addr.")
	f.StringVar(&o.statusAddr, "status-addr", "", "`HOST:PORT` for /readyz and /metrics. Default: none.")
	f.StringVar(&o.certificate.certFile, "tls-cert", "", "`FILE` with the certificate chain for -listen. It may be replaced at any time.")
	f.StringVar(&o.certificate.keyFile, "tls-key", "", "`FILE` with the private key of -tls-cert.")
	f.Func("member-ca", "`FILE` with the CAs of the sidecars' certificates, which must name the group.\nTurns on TLS toward the sidecars.", o.readMemberCA)
	f.Func("trusted-proxies", "`NETWORKS` whose forwarding headers are kept, with commas, or none.\n"+
		"Default: none for a router, and the private networks for a sidecar.", o.setTrustedProxies)
	f.DurationVar(&o.timeout, "timeout", time.Minute, "Time limit for a reply to begin, and for a transfer that makes no progress.")
	f.IntVar(&o.maxConnections, "max-connections", defaultMaxConnections[f.Name()], "Connections at -listen. Further ones wait.")
	f.Int64Var(&o.bodyBuffer, "body-buffer", 1<<20, "`BYTES` of a request's body that are kept, to repeat it or to find its key.")
	f.DurationVar(&o.service.DrainDelay, "drain", 2*time.Second, "Time for which requests are still accepted after a signal to stop.")
	f.DurationVar(&o.grace, "grace", 5*time.Second, "Time that the program, or the requests of a router, get to end after the drain.")
	f.Func("registries", "Registries to contact, as `HOST:PORT,...`. May be repeated.\nDefault: REGFAST_REGISTRIES, or 127.0.0.1:9800.", o.addRegistries)
	f.Func("s", "Short for -registries `HOST:PORT,...`.", o.addRegistries)
	f.BoolVar(&o.client.NoDiscovery, "no-discovery", false, "Use only the given registries, and not those that they advertise.")
	f.StringVar(&o.client.CAFile, "ca", "", "`FILE` with the registries' CA certificates, or the word system. Default: REGFAST_CA.")
	f.StringVar(&o.client.TokenFile, "token-file", "", "`FILE` with the token. Default: REGFAST_TOKEN_FILE.")
	f.StringVar(&o.client.ServerName, "server-name", "", "`NAME` in the registries' certificate. Default: REGFAST_SERVER_NAME.")
}

func (o *options) defineMember(f *flag.FlagSet) {
	s := &o.service
	s.Meta = map[string]string{}
	f.StringVar(&s.Addr, "addr", "", "`HOST:PORT` at which routers and other sidecars reach this one. An empty host means this host.")
	f.StringVar(&s.ID, "id", "", "Member `ID`. Default: HOSTNAME-PORT, with the port of -addr.")
	f.IntVar(&s.Weight, "weight", 0, "Relative share of the keys, 1 to 65535. Default: that of the group, usually 1000.")
	f.StringVar(&s.Placement, "placement", "", "`PLACEMENT` of the group: v2 or crc32. Default: that of the registries.")
	f.Func("meta", "Metadata of the member, as `KEY=VALUE`. May be repeated.", o.addMeta)
	f.Func("zone", "Short for -meta zone=`NAME`.", func(name string) error { return o.addMeta("zone=" + name) })
	f.DurationVar(&s.TTL, "ttl", 30*time.Second, "Time until the member expires without a renewal, in whole seconds.")
	f.DurationVar(&s.CloseGrace, "close-grace", 0, "Time that the member stays listed after a crash, in whole seconds.")
	f.BoolVar(&s.Rebalance, "rebalance", false, "Give keys away while this member has more than its share of the load.")
	f.DurationVar(&s.HandoverTimeout, "handover-timeout", 10*time.Second, "Time limit for a handover without progress. Use the same in the whole group.")
	f.Func("secret-file", "`FILE` with the group's handover secret, of 16 to 1024 bytes. A second line is accepted too.", o.readSecrets)
}

func (o *options) defineServer(f *flag.FlagSet) {
	f.IntVar(&o.port, "port", 0, "`PORT` of 127.0.0.1 on which the server listens.")
	f.StringVar(&o.mode, "mode", modeDelay, "`MODE` of a handover: move waits until the server has unloaded a key,\ncarry takes its state along, and delay only waits.")
	f.DurationVar(&o.delay, "delay", 0, "Least time between the end of a key's last request and its move.\nDefault: 1s with -mode delay, and 100ms with -mode move.")
	f.StringVar(&o.check.target, "check", "tcp", "Health `CHECK`: tcp, a URL (http or https), a shell command, or none.")
	f.DurationVar(&o.check.interval, "check-interval", time.Second, "Interval between health checks. It is halved while a failure is being confirmed.")
	f.DurationVar(&o.check.timeout, "check-timeout", 2500*time.Millisecond, "Time after which a health check counts as failed.")
	f.IntVar(&o.check.fall, "check-fall", 3, "Consecutive failed checks that make the member unhealthy.")
	f.IntVar(&o.check.rise, "check-rise", 1, "Consecutive passed checks that make an unhealthy member healthy again.")
	f.Func("stop-signal", "The `SIGNAL` that stops the program, such as USR1. Default: the one that was received.", o.setStopSignal)
}

// checkNumbers requires the given numbers and durations to be positive, except those for which 0 has a meaning.
func checkNumbers(flags *flag.FlagSet) (err error) {
	flags.Visit(func(f *flag.Flag) {
		getter, ok := f.Value.(flag.Getter)
		if !ok {
			return
		}
		switch getter.Get().(type) {
		case int, int64, time.Duration:
			text := f.Value.String()
			isZero := text == "0" || text == "0s"
			if strings.HasPrefix(text, "-") || isZero && !slices.Contains([]string{"drain", "grace", "close-grace"}, f.Name) {
				err = fmt.Errorf("-%s %s: expected a positive value", f.Name, text)
			}
		}
	})
	return err
}

func (o *options) complete() error {
	o.registries = cmp.Or(o.registries, os.Getenv("REGFAST_REGISTRIES"), "127.0.0.1:9800")
	o.service.DrainDelay = max(o.service.DrainDelay, time.Nanosecond) // 0 would select the library's default
	if o.memberTLS != nil {
		o.memberTLS.ServerName = o.service.Group
	}
	switch {
	case o.service.Group == "":
		return errors.New("-group is missing")
	case o.key.kind == "":
		return errors.New("-key is missing")
	case o.listen == "":
		return errors.New("-listen is missing")
	case o.bodyBuffer > maxBodyBuffer:
		return fmt.Errorf("-body-buffer %d: allowed are at most %d bytes", o.bodyBuffer, maxBodyBuffer)
	case (o.certificate.certFile == "") != (o.certificate.keyFile == ""):
		return errors.New("-tls-cert and -tls-key need each other")
	case o.certificate.certFile != "":
		return o.certificate.load()
	}
	return nil
}

func (o *options) completeSidecar() error {
	_, port, err := net.SplitHostPort(o.service.Addr)
	switch {
	case err != nil:
		return fmt.Errorf("-addr %q: expected the sidecar's own HOST:PORT, such as :8201", o.service.Addr)
	case o.port == 0 || o.port > 65535:
		return fmt.Errorf("-port %d: expected the server's port, 1 to 65535", o.port)
	case !slices.Contains([]string{modeDelay, modeMove, modeCarry}, o.mode):
		return fmt.Errorf("-mode %q: expected move, carry or delay", o.mode)
	case o.mode == modeCarry && o.delay != 0:
		return errors.New("-delay has no effect with -mode carry")
	case o.delay > o.service.HandoverTimeout:
		return fmt.Errorf("-delay %v: raise -handover-timeout to at least this value", o.delay)
	case o.secrets[0] == "" && cmp.Or(o.client.CAFile, o.client.TokenFile, os.Getenv("REGFAST_CA"), os.Getenv("REGFAST_TOKEN_FILE")) != "":
		return errors.New("a secured cluster needs -secret-file; create one for the group with: openssl rand -hex 32")
	case (o.memberTLS == nil) != (o.certificate.certFile == ""):
		return errors.New("sidecars connect to each other, so -tls-cert and -member-ca need each other")
	}
	o.listen = cmp.Or(o.listen, o.service.Addr)
	if strings.HasSuffix(o.listen, fmt.Sprint(":", o.port)) {
		return fmt.Errorf("-port %d: the server and the sidecar need different ports", o.port)
	}
	host, _ := os.Hostname() // it does not fail on Linux
	o.service.ID = cmp.Or(o.service.ID, host+"-"+port)
	if o.mode == modeMove {
		o.delay = cmp.Or(o.delay, 100*time.Millisecond)
	}
	o.delay = cmp.Or(o.delay, time.Second)
	return o.check.prepare(o.serverAddr())
}

func (o *options) serverAddr() string { return fmt.Sprint("127.0.0.1:", o.port) }

func (o *options) addRegistries(list string) error {
	o.registries = strings.TrimPrefix(o.registries+","+list, ",")
	return nil
}

func (o *options) addMeta(pair string) error {
	key, value, ok := strings.Cut(pair, "=")
	if !ok {
		return errors.New("expected KEY=VALUE")
	}
	o.service.Meta[key] = value
	return nil
}

func (o *options) setTrustedProxies(list string) error {
	o.trustedProxies = nil
	if list == "none" {
		return nil
	}
	for text := range strings.SplitSeq(list, ",") {
		network, err := netip.ParsePrefix(text)
		if err != nil {
			return errors.New("expected networks such as 10.0.0.0/8,192.0.2.7/32")
		}
		o.trustedProxies = append(o.trustedProxies, network)
	}
	return nil
}

func (o *options) setStopSignal(name string) error {
	o.stopSignal = unix.SignalNum("SIG" + strings.TrimPrefix(strings.ToUpper(name), "SIG"))
	if number, err := strconv.Atoi(name); err == nil {
		o.stopSignal = syscall.Signal(number)
	}
	if o.stopSignal != syscall.SIGTERM && o.stopSignal != syscall.SIGINT && !slices.Contains(forwardedSignals, o.stopSignal) {
		return errors.New("expected HUP, INT, QUIT, USR1, USR2, TERM, WINCH or PWR")
	}
	return nil
}

func (o *options) readMemberCA(path string) error {
	pem, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	o.memberTLS = &tls.Config{RootCAs: x509.NewCertPool()}
	if !o.memberTLS.RootCAs.AppendCertsFromPEM(pem) {
		return errors.New("the file has no certificate in the PEM format")
	}
	return nil
}

func (o *options) readSecrets(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	lines := strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' || r == '\r' })
	if len(lines) == 0 || len(lines) > len(o.secrets) {
		return errors.New("expected one or two lines; create the file with: openssl rand -hex 32")
	}
	copy(o.secrets[:], lines)
	return nil
}
