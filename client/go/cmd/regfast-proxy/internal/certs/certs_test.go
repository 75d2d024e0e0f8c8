// SPDX-License-Identifier: MIT

package certs

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	rt "regfast/internal/registrytest"
)

// newPair returns a self-signed certificate, and a file's text with it and its key.
func newPair(name string, lifetime time.Duration) (*x509.Certificate, []byte) {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().Add(lifetime)}
	der := rt.Must(x509.CreateCertificate(rand.Reader, template, template, public, private))
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	key := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: rt.Must(x509.MarshalPKCS8PrivateKey(private))})
	return rt.Must(x509.ParseCertificate(der)), slices.Concat(certificate, key)
}

func TestOnlyValidFilesReplaceThePreviousOnes(t *testing.T) {
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		replace := func(name string, texts ...[]byte) {
			rt.Check(os.WriteFile(name, slices.Concat(texts...), 0o600))
			time.Sleep(reloadInterval)
		}
		old, oldText := newPair("rooms", time.Hour)
		renewed, renewedText := newPair("rooms", 2*time.Hour)
		expired, expiredText := newPair("rooms", -time.Hour)
		foreign, foreignText := newPair("other", 3*time.Hour)
		replace("pair", oldText)
		replace("ca", oldText, expiredText, foreignText)
		store := Store{CertFile: "pair", KeyFile: "pair", CAFile: "ca", Group: "rooms", IsMember: true}
		rt.Check(store.Load())
		client := store.ClientConfig()
		isAccepted := func(peer *x509.Certificate) bool {
			return client.VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{peer}}) == nil
		}
		if !isAccepted(old) || isAccepted(renewed) || isAccepted(expired) || isAccepted(foreign) {
			t.Error("the wrong members are accepted")
		}
		for i, text := range [][]byte{nil, expiredText, foreignText, renewedText} {
			replace("pair", text)
			if store.Expiry() != int(old.NotAfter.Unix()) {
				t.Errorf("the invalid pair %d is in use", i)
			}
		}
		replace("ca", oldText, renewedText)
		if store.Expiry() != int(renewed.NotAfter.Unix()) || !isAccepted(renewed) {
			t.Error("the second CA has had no effect")
		}
		replace("ca", oldText, renewedText[:100])
		if err := store.Check(); err != nil {
			t.Errorf("a half-written file is in use: %v", err)
		}
		time.Sleep(2 * time.Hour)
		if store.Check() == nil {
			t.Error("the expiry is not reported")
		}
	})
}

func TestFilesMayHaveAByteOrderMark(t *testing.T) {
	t.Chdir(t.TempDir())
	_, text := newPair("rooms", time.Hour)
	key := text[bytes.Index(text, []byte("-----BEGIN PRIVATE")):]
	rt.Check(os.WriteFile("cert", slices.Concat([]byte("\ufeff"), bytes.TrimSuffix(text, key)), 0o600))
	rt.Check(os.WriteFile("key", slices.Concat([]byte("\ufeff"), key), 0o600))
	store := Store{CertFile: "cert", KeyFile: "key", CAFile: "cert", Group: "rooms", IsMember: true}
	if err := store.Load(); err != nil {
		t.Error(err)
	}
}
