// SPDX-License-Identifier: MIT

package textfile

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func save(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestReadSkipsOneByteOrderMark(t *testing.T) {
	largest := strings.Repeat("a", maxSize)
	for text, want := range map[string]string{"": "", "\ufeffa\r\n": "a\r\n", "\ufeff\ufeffa": "\ufeffa", largest: largest} {
		if got, err := Read(save(t, text)); err != nil || string(got) != want {
			t.Errorf("%.20q: got %.20q, %v", text, got, err)
		}
	}
}

func TestReadNamesTheFileAndTheCause(t *testing.T) {
	for path, want := range map[string]string{
		save(t, "\xff\xfea\x00"):                "not UTF-8 text: it contains a NUL byte, as UTF-16 does. Save it as UTF-8",
		save(t, strings.Repeat("a", maxSize+1)): "limit of 1 MiB",
		"/dev/zero":                             "limit of 1 MiB",
		t.TempDir():                             "is a directory",
	} {
		if _, err := Read(path); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: got %v, want %q", path, err, want)
		}
	}
}

func newCA(t *testing.T) string {
	public, private, _ := ed25519.GenerateKey(nil)
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

func readCAs(path string) (*x509.CertPool, error) {
	var cas CAs
	err := cas.Read(path)
	return cas.Pool, err
}

func TestCAsDropNoCertificate(t *testing.T) {
	a, b := newCA(t), newCA(t)
	want := x509.NewCertPool()
	want.AppendCertsFromPEM([]byte(a + b))
	for name, text := range map[string]string{
		"one mark":  "\ufeff" + a + b,
		"two marks": "\ufeff" + a + "\n\ufeff" + b,
		"comment":   a + b + " #" + strings.ReplaceAll(newCA(t), "\n", "\n#"),
		"CR":        strings.ReplaceAll(a+b, "\n", "\r"),
		"CRLF":      strings.ReplaceAll("# a\n"+a+"# b\n"+b, "\n", "\r\n"),
	} {
		if got, err := readCAs(save(t, text)); err != nil || !got.Equal(want) {
			t.Errorf("%s: a certificate is missing: %v", name, err)
		}
	}
	if _, err := readCAs(save(t, a+strings.ReplaceAll(b, " CERT", " TRUSTED CERT"))); !strings.Contains(fmt.Sprint(err), "openssl x509") {
		t.Errorf("a TRUSTED CERTIFICATE: got %v", err)
	}
	swapped := strings.Split(b, "\n")
	swapped[2], swapped[3] = swapped[3], swapped[2]
	for name, text := range map[string]string{
		"swapped":      a + strings.Join(swapped, "\n"),
		"cut":          a + b[:100],
		"indented":     a + " " + b,
		"no line end":  strings.TrimSpace(a) + b,
		"missing line": a + strings.Join(slices.Delete(strings.Split(b, "\n"), 2, 3), "\n"),
	} {
		if _, err := readCAs(save(t, text)); err == nil || !strings.Contains(err.Error(), "of 2 certificates") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
