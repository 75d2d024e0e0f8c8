// SPDX-License-Identifier: MIT

// The members and the client of tests/harness/counters.py, which describes the environment.
//
//	counters ID HOST:PORT REGISTRIES
//	counters REGISTRIES
//
// A member prints "reset TIME REASON KEY..." and "pack TIME ENTRIES". The client adds to each counter, one request
// at a time, and once more after SIGTERM. It prints "KEY START END ID COUNT", or "KEY START END error TEXT".
// Times are Unix seconds.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"regfast"
	"regfast/regfastgrpc"
)

const (
	group             = "counters"
	keyCount, hotKeys = 1000, 5
	period, hotPeriod = 1500 * time.Millisecond, 20 * time.Millisecond

	// Without a limit, a client that is short of CPU time falls behind its watch by more than the drain delay.
	maxInFlight = 32
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func isSet(name string) bool { return os.Getenv(name) != "" }

func duration(name string, otherwise time.Duration) time.Duration {
	if !isSet(name) {
		return otherwise
	}
	return must(time.ParseDuration(os.Getenv(name)))
}

func number(name string, otherwise int) int {
	if !isSet(name) {
		return otherwise
	}
	return must(strconv.Atoi(os.Getenv(name)))
}

func now() string        { return fmt.Sprintf("%.6f", float64(time.Now().UnixMicro())/1e6) }
func keyOf(i int) string { return fmt.Sprint("key-", i) }

// tlsConfig has one self-signed certificate for both sides, or is nil.
func tlsConfig() *tls.Config {
	if !isSet("TLS_CERT") {
		return nil
	}
	certificate := must(tls.LoadX509KeyPair(os.Getenv("TLS_CERT"), os.Getenv("TLS_KEY")))
	pool := x509.NewCertPool()
	pool.AddCert(certificate.Leaf)
	return &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: pool}
}

func grpcCredentials() credentials.TransportCredentials {
	if config := tlsConfig(); config != nil {
		return credentials.NewTLS(config)
	}
	return insecure.NewCredentials()
}

type adder func(ctx context.Context, key string) (string, error)

func addByGRPC(client *regfast.Client) adder {
	conn := must(grpc.NewClient("regfast:///"+group, regfastgrpc.WithResolver(client), grpc.WithTransportCredentials(grpcCredentials())))
	return func(ctx context.Context, key string) (string, error) {
		var reply wrapperspb.StringValue
		err := conn.Invoke(ctx, "/Counters/Add", wrapperspb.String(key), &reply)
		return reply.Value, err
	}
}

func addByHTTP(client *regfast.Client) adder {
	transport := &regfast.Transport{Watch: must(client.Watch(group))}
	scheme := "http"
	if config := tlsConfig(); config != nil {
		config.ServerName = group
		transport.Base = &http.Transport{TLSClientConfig: config, MaxIdleConnsPerHost: 64}
		scheme = "https"
	}
	return func(ctx context.Context, key string) (string, error) {
		response, err := transport.RoundTrip(must(http.NewRequestWithContext(ctx, "POST", scheme+"://"+group+"/"+key, nil)))
		if err != nil {
			return "", err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if response.StatusCode != http.StatusOK {
			err = errors.New(response.Status)
		}
		return string(body), err
	}
}

func send(stopping context.Context, add adder) {
	timeout := duration("TIMEOUT", time.Minute)
	slots := make(chan bool, maxInFlight)
	request := func(key string) {
		slots <- true
		defer func() { <-slots }()
		ctx, cancel := context.WithTimeout(regfast.WithKey(context.Background(), key), timeout)
		defer cancel()
		start := now()
		reply, err := add(ctx, key)
		if err != nil {
			reply = fmt.Sprintf("error %q", err)
		}
		fmt.Println(key, start, now(), strings.TrimSpace(reply))
	}
	activeKeys := number("ACTIVE_KEYS", keyCount)
	var senders sync.WaitGroup
	for i := range keyCount {
		pause := duration("PERIOD", period)
		if i < hotKeys && activeKeys == keyCount {
			pause = hotPeriod
		}
		senders.Go(func() {
			for isLast := false; !isLast; time.Sleep(pause) {
				isLast = stopping.Err() != nil
				request(keyOf(i))
				if isLast {
					return
				}
				if i >= activeKeys {
					<-stopping.Done()
				}
			}
		})
		time.Sleep(period / keyCount)
	}
	senders.Wait()
}

func main() {
	stopping, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client := must(regfast.NewClient(os.Args[len(os.Args)-1], nil))
	defer client.Close()
	switch {
	case len(os.Args) == 4:
		serve(stopping, client, os.Args[1], os.Args[2])
	case isSet("GRPC"):
		send(stopping, addByGRPC(client))
	default:
		send(stopping, addByHTTP(client))
	}
}
