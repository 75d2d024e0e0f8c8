// SPDX-License-Identifier: MIT

// Package certs follows the files of a proxy's certificate and of its members' CAs, so that both can be renewed
// without a restart.
package certs

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"regfast/cmd/regfast-proxy/internal/telemetry"
	"regfast/textfile"
)

const reloadInterval = time.Second

// A Store keeps the last valid contents of its files. Set its fields, and then call Load.
type Store struct {
	// CertFile and KeyFile are empty if the proxy serves plain HTTP.
	CertFile, KeyFile string
	// CAFile is empty if the members serve plain HTTP.
	CAFile string
	// Group is the name in the members' certificates.
	Group string
	// IsMember says that the proxy's own certificate must be valid for the group too.
	IsMember bool

	mu         sync.Mutex
	pair       *tls.Certificate
	cas        textfile.CAs
	readAt     time.Time
	caReloader textfile.Reloader
}

// Load reads the files for the first time.
func (s *Store) Load() error {
	s.readAt = time.Now()
	if err := s.readRoots(); err != nil {
		return err
	}
	return s.readPair()
}

// Poll reads the files again until ctx ends, so that a bad file is reported before a connection needs it.
func (s *Store) Poll(ctx context.Context) {
	if s.CertFile != "" || s.CAFile != "" {
		textfile.Poll(ctx, func() { s.current() })
	}
}

// current reads the files again if that is due.
func (s *Store) current() (*tls.Certificate, *x509.CertPool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.readAt) < reloadInterval {
		return s.pair, s.cas.Pool
	}
	s.readAt = time.Now()
	s.caReloader.Reload(slog.Default(), "file of -member-ca", s.CAFile, s.readRoots)
	if err := s.readPair(); err != nil {
		telemetry.WarnRarely("the previous certificate stays in use", "error", err)
	}
	return s.pair, s.cas.Pool
}

func (s *Store) readRoots() error {
	if s.CAFile == "" {
		return nil
	}
	if err := s.cas.Read(s.CAFile); err != nil {
		return fmt.Errorf("-member-ca: %w", err)
	}
	return nil
}

func (s *Store) readPair() error {
	if s.CertFile == "" {
		return nil
	}
	chain, err := textfile.ReadPEM(s.CertFile)
	if err != nil {
		return fmt.Errorf("-tls-cert: %w", err)
	}
	key, err := textfile.ReadPEM(s.KeyFile)
	if err != nil {
		return fmt.Errorf("-tls-key: %w", err)
	}
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return fmt.Errorf("-tls-cert %s and -tls-key %s: %w", s.CertFile, s.KeyFile, err)
	}
	if err := s.checkPair(&pair, s.cas.Pool); err != nil {
		return err
	}
	s.pair = &pair
	return nil
}

func (s *Store) checkPair(pair *tls.Certificate, roots *x509.CertPool) error {
	if now := time.Now(); now.Before(pair.Leaf.NotBefore) || now.After(pair.Leaf.NotAfter) {
		return fmt.Errorf("-tls-cert %s is valid only from %v to %v; renew it", s.CertFile, pair.Leaf.NotBefore, pair.Leaf.NotAfter)
	}
	if !s.IsMember {
		return nil
	}
	chain, err := x509.ParseCertificates(bytes.Join(pair.Certificate, nil))
	if err == nil {
		err = s.verifyMember(chain, roots)
	}
	if err != nil {
		return fmt.Errorf("-tls-cert %s must name %q, and its CA must be in -member-ca: %w", s.CertFile, s.Group, err)
	}
	return nil
}

func (s *Store) verifyMember(chain []*x509.Certificate, roots *x509.CertPool) error {
	if len(chain) == 0 {
		return errors.New("the member has no certificate")
	}
	options := x509.VerifyOptions{DNSName: s.Group, Roots: roots, Intermediates: x509.NewCertPool()}
	for _, certificate := range chain[1:] {
		options.Intermediates.AddCert(certificate)
	}
	_, err := chain[0].Verify(options)
	return err
}

// Check returns an error if the certificate in use has expired, or its CA has been removed.
func (s *Store) Check() error {
	pair, roots := s.current()
	if pair == nil {
		return nil
	}
	return s.checkPair(pair, roots)
}

// Expiry returns the Unix time at which the certificate in use expires, or 0 without one.
func (s *Store) Expiry() int {
	pair, _ := s.current()
	if pair == nil {
		return 0
	}
	return int(pair.Leaf.NotAfter.Unix())
}

// ServerConfig returns the configuration for the proxy's port, or nil for plain HTTP. Only a router offers HTTP/2.
func (s *Store) ServerConfig() *tls.Config {
	if s.CertFile == "" {
		return nil
	}
	config := &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		pair, _ := s.current()
		return pair, nil
	}}
	if !s.IsMember {
		config.NextProtos = []string{"h2", "http/1.1"}
	}
	return config
}

// ClientConfig returns the configuration for connections to members, or nil for plain HTTP.
func (s *Store) ClientConfig() *tls.Config {
	if s.CAFile == "" {
		return nil
	}
	return &tls.Config{
		ServerName: s.Group,
		// The field RootCAs must never change, so VerifyConnection replaces the built-in verification.
		InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			_, roots := s.current()
			return s.verifyMember(state.PeerCertificates, roots)
		},
	}
}
