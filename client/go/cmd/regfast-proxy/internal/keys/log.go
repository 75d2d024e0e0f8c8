// SPDX-License-Identifier: MIT

package keys

// This file keeps the keys that are credentials out of logs and errors.

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"regexp"
	"sync/atomic"
)

var credentialName = regexp.MustCompile(`(?i)auth|cookie|credential|jwt|passw|secret|sess|token|(api|access|subscription).?key|(^|[^a-z])sid$`)

var (
	areHidden atomic.Bool
	// Without a salt, a reader of the log could test guesses of a password against its hash.
	salt = []byte(rand.Text())
)

// IsCredential reports whether the keys of the source may let their reader act as a visitor.
func (s *Source) IsCredential() bool { return s.Kind == Cookie || credentialName.MatchString(s.Name) }

// HideInLogs applies to the whole process, as its logger does.
func HideInLogs(isHidden bool) { areHidden.Store(isHidden) }

// ForLog returns the text that stands for a key in a message: its beginning, or a hash that differs in each process.
// The logger applies it to each attribute with the name "key".
func ForLog(key string) string {
	if !areHidden.Load() {
		// A key from a server's list may be longer than that of a request.
		return key[:min(len(key), MaxSize)]
	}
	mac := hmac.New(sha256.New, salt)
	mac.Write([]byte(key))
	return fmt.Sprintf("hidden-%.6x", mac.Sum(nil))
}
