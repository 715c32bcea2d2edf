package openid

import (
	"strings"
	"testing"
)

// FuzzPeek checks that the error for a stranger's token stays short, and does not repeat the token.
func FuzzPeek(f *testing.F) {
	f.Add("eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJ4IiwiZXhwIjoxZTk5OX0.c2ln")
	f.Add("eyJhbGciOiJub25lIn0.eyJpc3MiOlt7fV19.")
	f.Fuzz(func(t *testing.T, token string) {
		if _, err := Peek(token); err != nil && (len(err.Error()) > 400 || len(token) > 30 && strings.Contains(err.Error(), token)) {
			t.Error(err)
		}
	})
}
