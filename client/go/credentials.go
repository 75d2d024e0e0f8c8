// SPDX-License-Identifier: MIT

package regfast

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"

	"regfast/textfile"
)

const (
	systemCAs         = "system"
	defaultServerName = "registry-group.regfast"
)

// credentials has the CAs and the token. While a file is unusable, its last contents are used.
type credentials struct {
	caFile, serverName, tokenFile string
	log                           *slog.Logger

	mu                        sync.Mutex
	cas                       textfile.CAs
	token, refusedToken       string
	caReloader, tokenReloader textfile.Reloader
}

func newCredentials(o *Options) (*credentials, error) {
	var err error
	// An empty variable usually comes from a missing secret, and must not turn security off.
	optionOrEnv := func(option, variable string) string {
		value, isSet := os.LookupEnv(variable)
		if option == "" && isSet && value == "" {
			err = fmt.Errorf("%s is set but empty; give it a value, or unset it", variable)
		}
		return cmp.Or(option, value)
	}
	c := &credentials{
		caFile:     optionOrEnv(o.CAFile, "REGFAST_CA"),
		serverName: optionOrEnv(o.ServerName, "REGFAST_SERVER_NAME"),
		token:      o.Token,
		log:        o.Logger,
	}
	if o.Token == "" {
		c.tokenFile = optionOrEnv(o.TokenFile, "REGFAST_TOKEN_FILE")
	}
	switch {
	case err != nil:
		return nil, err
	case o.Token != "" && o.TokenFile != "":
		return nil, errors.New("set only one of Token and TokenFile")
	case o.Token != "" && checkToken(o.Token) != nil:
		return nil, fmt.Errorf("the option Token: %w", checkToken(o.Token))
	case c.serverName != "" && c.caFile == "":
		return nil, errors.New("a server name needs TLS; set CAFile or REGFAST_CA")
	}
	return c, errors.Join(c.readCAs(), c.readToken())
}

// checkToken returns an error that does not show the token.
func checkToken(text string) error {
	switch {
	case strings.HasPrefix(strings.ToLower(text), "bearer "):
		return errors.New("the token begins with 'Bearer '; remove that word")
	case text == "":
		return errors.New("the token is empty")
	case len(text) > maxNameSize || strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }):
		return errors.New("expected one line with a token of 1 to 255 printable ASCII characters, without spaces")
	case text[0] == '"' || text[0] == '\'':
		return errors.New("the token has quotes; remove them")
	}
	return nil
}

func (c *credentials) readCAs() error {
	if c.caFile == "" || c.caFile == systemCAs {
		return nil
	}
	if err := c.cas.Read(c.caFile); err != nil {
		return fmt.Errorf("CA file: %w", err)
	}
	return nil
}

func (c *credentials) readToken() error {
	if c.tokenFile == "" {
		return nil
	}
	data, err := textfile.Read(c.tokenFile)
	if err != nil {
		if _, statErr := os.Lstat(c.tokenFile); statErr != nil && strings.Contains(c.tokenFile, "rft_") {
			// The path looks like a token, so the error must not repeat it.
			return errors.New("the token file cannot be read; expected a path, not a token")
		}
		return fmt.Errorf("token file: %w", err)
	}
	token := strings.TrimSpace(string(data))
	if err := checkToken(token); err != nil {
		return fmt.Errorf("token file: %s: %w", c.tokenFile, err)
	}
	c.token = token
	if token == c.refusedToken {
		return fmt.Errorf("token file: %s: a registry has refused its new token", c.tokenFile)
	}
	return nil
}

// setRefusedToken makes the file count as unusable while it has this token.
func (c *credentials) setRefusedToken(token string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refusedToken = token
}

// currentToken reads the token file again, and returns the token or "".
func (c *credentials) currentToken() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tokenReloader.Reload(c.log, "token file", c.tokenFile, c.readToken)
	return c.token
}

// currentCAs reads the CA file again, and returns nil for the CAs of the system.
func (c *credentials) currentCAs() *x509.CertPool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.caReloader.Reload(c.log, "CA file", c.caFile, c.readCAs)
	return c.cas.Pool
}

// poll reads the files again until ctx ends. It returns at once if there are none.
func (c *credentials) poll(ctx context.Context) {
	if c.tokenFile != "" || c.caFile != "" && c.caFile != systemCAs {
		textfile.Poll(ctx, func() {
			c.currentToken()
			c.currentCAs()
		})
	}
}

// explain adds to a refusal that a file could not be read again, which may be the cause. err may be any error, or nil.
func (c *credentials) explain(err error) error {
	if err == nil || !isRefusal(err) || errors.Is(err, ErrInvalid) {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, fileErr := range []error{c.tokenReloader.Err, c.caReloader.Err} {
		if fileErr != nil {
			err = fmt.Errorf("%w; %v; the old contents stay in use", err, fileErr)
		}
	}
	return err
}

// tlsConfig returns nil for plaintext. The host is one that the user has given.
func (c *credentials) tlsConfig(host string) *tls.Config {
	if c.caFile == "" {
		return nil
	}
	config := &tls.Config{
		RootCAs:    c.currentCAs(),
		ServerName: cmp.Or(c.serverName, host),
		MinVersion: tls.VersionTLS13,
	}
	// No public CA issues certificates for the default name.
	if c.serverName == "" && c.caFile != systemCAs {
		config.ServerName = defaultServerName
		// crypto/tls can verify only one name, so verifyChain replaces its verification.
		config.InsecureSkipVerify = true
	}
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if err := verifyRegistry(state.PeerCertificates, config, host); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
		}
		return nil
	}
	return config
}

// verifyRegistry makes those checks of a registry's certificates that crypto/tls does not make with config.
func verifyRegistry(certificates []*x509.Certificate, config *tls.Config, host string) error {
	chain := slices.Clone(certificates)
	chain[0] = withoutTopLevelWildcards(chain[0])
	if config.InsecureSkipVerify {
		return verifyChain(chain, config.RootCAs, host)
	}
	return chain[0].VerifyHostname(config.ServerName)
}

// verifyChain accepts a certificate for the default name or for the host.
func verifyChain(chain []*x509.Certificate, roots *x509.CertPool, host string) error {
	options := x509.VerifyOptions{DNSName: defaultServerName, Roots: roots, Intermediates: x509.NewCertPool()}
	if host != "" && chain[0].VerifyHostname(host) == nil {
		options.DNSName = host
	}
	for _, certificate := range chain[1:] {
		options.Intermediates.AddCert(certificate)
	}
	_, err := chain[0].Verify(options)
	return err
}

// withoutTopLevelWildcards returns a copy without the wildcards for a whole top-level domain, which the C library refuses.
func withoutTopLevelWildcards(certificate *x509.Certificate) *x509.Certificate {
	narrowed := *certificate
	narrowed.DNSNames = slices.DeleteFunc(slices.Clone(certificate.DNSNames), func(name string) bool {
		return strings.HasPrefix(name, "*") && strings.Count(name, ".") < 2
	})
	return &narrowed
}
