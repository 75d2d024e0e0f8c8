// SPDX-License-Identifier: MIT

package regfast

import (
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestListsOfRegistriesAgreeWithTheVectors(t *testing.T) {
	var vectors []struct {
		List, Error, Hidden string
		Addresses           []string
	}
	data, _ := os.ReadFile("../../tests/vectors/registries/lists.json")
	if err := json.Unmarshal(data, &vectors); err != nil || len(vectors) == 0 {
		t.Fatal("found no vectors:", err)
	}
	for _, v := range vectors {
		client, err := NewClient(v.List, nil)
		if err != nil {
			showsHidden := v.Hidden != "" && strings.Contains(err.Error(), v.Hidden)
			if v.Addresses != nil || !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), v.Error) || showsHidden {
				t.Errorf("%q: %v", v.List, err)
			}
			continue
		}
		var got []string
		for _, given := range client.registries.given {
			got = append(got, given.addr)
		}
		if v.Addresses == nil || !slices.Equal(got, v.Addresses) {
			t.Errorf("%q: got %q", v.List, got)
		}
		client.Close()
	}
}
