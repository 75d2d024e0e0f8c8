// SPDX-License-Identifier: MIT

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func secretFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestASecretKeepsItsBytes(t *testing.T) {
	for _, secret := range []string{"\ufeffthe secret of the tests", " the secret of the tests ", "the secret\x00of the tests"} {
		var o options
		if err := o.readSecrets(secretFile(t, secret+"\r\n")); err != nil || o.sidecar.Secrets != [2]string{secret} {
			t.Errorf("%q: %q, %v", secret, o.sidecar.Secrets, err)
		}
	}
}

func TestTheRefusalOfASecretFileNamesItsCause(t *testing.T) {
	for text, cause := range map[string]string{
		"\ufeffnone\nthe secret of the tests\n":                   "7 bytes, counting spaces and a byte order mark",
		"the secret of the tests\n \n":                            "1 bytes, counting spaces",
		"\xff\xfe" + strings.Repeat("a\x00", 16) + "\r\x00\n\x00": "UTF-16",
		"the secret of the tests\n" + strings.Repeat("\n", 1<<20): "1 MiB",
	} {
		err := new(options).readSecrets(secretFile(t, text))
		if err == nil || !strings.Contains(err.Error(), cause) || strings.Contains(err.Error(), "secret of the") {
			t.Errorf("%s: %v", cause, err)
		}
	}
}

func TestWrongOptionsAreNamed(t *testing.T) {
	required := "-group rooms -key query=room -mode delay -addr :1 -port 2 -secret-file " + secretFile(t, "the secret of the tests\nnone\n") + " "
	for extra, text := range map[string]string{
		"-key room":                          "query=NAME",
		"-key url=a":                         "query=NAME",
		"-key segment=0":                     "from 1",
		"-key header=X-Real-IP":              "reserved",
		"-key url":                           "only a router",
		"-key chat&missing=any":              "only a router",
		"-mode stay":                         `-mode "stay"`,
		"-mode carry -delay 1s":              "no effect",
		"-delay 1m":                          "raise -handover-timeout",
		"-port 1":                            "different ports",
		"-timeout 0":                         "-timeout 0s",
		"-drain -1s":                         "-drain -1s",
		"node":                               "follows --",
		"-check grpc://:1":                   "-check",
		"-stop-signal KILL":                  "expected HUP",
		"-tls-cert a":                        "-tls-key",
		"-tls-cert a -tls-key b":             "-member-ca",
		"-ca system":                         `the line "none"`,
		"-secret-file /dev/null":             "one or two lines",
		"-trusted-proxies all":               "networks",
		"-trusted-headers X-*":               "expected names",
		"-trusted-headers regfast-proxy-key": "leave it out",
		"-trusted-headers A -trusted-proxies none": "needs -trusted-proxies",
	} {
		_, err := parseOptions("sidecar", strings.Fields(required+extra+" -- server"))
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%s: %v", extra, err)
		}
	}
	if _, err := parseOptions("sidecar", strings.Fields(required)); err == nil || !strings.Contains(err.Error(), "-- node server.mjs") {
		t.Errorf("without a command: %v", err)
	}
}

func TestASidecarNeedsAMode(t *testing.T) {
	options := "-group rooms -key query=room -addr :1 -port 2 -secret-file " + secretFile(t, "none")
	_, err := parseOptions("sidecar", strings.Fields(options+" -- server"))
	if err == nil || !strings.Contains(err.Error(), "-mode is missing; write -mode carry") {
		t.Error(err)
	}
}

func TestBracketsFitTheFamilyOfTheAddress(t *testing.T) {
	for given, registered := range map[string]string{"[10.0.0.1]:1": "10.0.0.1:1", "[::1]:1": "[::1]:1", ":1": ":1"} {
		o, err := parseOptions("sidecar", strings.Fields("-group rooms -key query=room -mode delay -port 2 -addr "+given+" -secret-file "+secretFile(t, "none")+" -- server"))
		if err != nil || o.sidecar.Service.Addr != registered {
			t.Errorf("%s: %v", given, err)
		}
	}
}
