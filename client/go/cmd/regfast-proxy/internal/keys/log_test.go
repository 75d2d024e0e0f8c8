// SPDX-License-Identifier: MIT

package keys

import (
	"regexp"
	"testing"
)

func TestWhichSourcesAreCredentials(t *testing.T) {
	for text, isCredential := range map[string]bool{
		"cookie=room": true, "header=authorization": true, "header=Proxy-Authorization": true, "header=Cookie": true,
		"header=X-API-Key": true, "header=Mcp-Session-Id": true, "query=access_token": true, "query=sid&missing=any": true,
		"json=params.sessionId": true,
		"query=room":            false, "query=key": false, "header=Regfast-Key": false, "header=Host": false, "segment=1": false,
	} {
		var s Source
		if err := s.Set(text); err != nil || s.IsCredential() != isCredential {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestAHiddenKeyKeepsItsIdentity(t *testing.T) {
	HideInLogs(true)
	defer HideInLogs(false)
	name := ForLog("a")
	if !regexp.MustCompile(`^hidden-[0-9a-f]{12}$`).MatchString(name) || name != ForLog("a") || name == ForLog("b") {
		t.Error(name)
	}
}
