// SPDX-License-Identifier: MIT

package textfile

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
)

// ReadPEM returns a text file in which encoding/pem finds every certificate. That package silently skips a
// block that is damaged or does not begin a line.
func ReadPEM(path string) ([]byte, error) {
	text, err := readText(path)
	if err != nil {
		return nil, err
	}
	return checkPEM(path, text)
}

func readText(path string) ([]byte, error) {
	text, err := Read(path)
	if errors.Is(err, ErrNotText) {
		err = fmt.Errorf("%w, in the format PEM and not DER", err)
	}
	return text, err
}

func checkPEM(path string, text []byte) ([]byte, error) {
	// Files that were joined with cat keep their byte order marks, and RFC 7468 allows CR as a line end.
	text = []byte(strings.NewReplacer(byteOrderMark, "", "\r\n", "\n", "\r", "\n").Replace(string(text)))
	intact := 0
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "TRUSTED CERTIFICATE" {
			return nil, fmt.Errorf("%s: only OpenSSL reads a TRUSTED CERTIFICATE; convert it with openssl x509", path)
		}
		// The bundles of older systems have an intact CA with a negative serial number, which Go does not use.
		_, err := x509.ParseCertificate(block.Bytes)
		if block.Type == "CERTIFICATE" && (err == nil || strings.Contains(err.Error(), "negative serial number")) {
			intact++
		}
	}
	if count := countCertificates(text); intact < count {
		return nil, fmt.Errorf("%s: only %d of %d certificates are in PEM format; each must be undamaged, "+
			"with BEGIN and END on lines of their own, without indentation", path, intact, count)
	}
	return text, nil
}

// countCertificates counts the certificates that a reader of the file sees, except those that are commented out.
func countCertificates(text []byte) int {
	var begins, ends int
	for line := range bytes.Lines(text) {
		if !bytes.HasPrefix(bytes.TrimSpace(line), []byte("#")) {
			begins += bytes.Count(line, []byte("-BEGIN CERT")) - bytes.Count(line, []byte("-BEGIN CERTIFICATE REQUEST"))
			ends += bytes.Count(line, []byte("END CERTIFICATE-"))
		}
	}
	return max(begins, ends)
}

// CAs are the certificates of a PEM file that may be replaced.
type CAs struct {
	Pool *x509.CertPool // nil until Read has succeeded
	text []byte
}

// Read keeps the previous certificates if it fails. It parses only a changed file, because a bundle takes milliseconds.
func (c *CAs) Read(path string) error {
	text, err := readText(path)
	if err != nil || c.Pool != nil && bytes.Equal(text, c.text) {
		return err
	}
	blocks, err := checkPEM(path, text)
	if err != nil {
		return err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(blocks) {
		return fmt.Errorf("%s: expected certificates in PEM format", path)
	}
	c.Pool, c.text = pool, text
	return nil
}
