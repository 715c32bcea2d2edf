package mover

import (
	"fmt"
	"strings"
	"testing"
)

// equal compares the printed forms of some values with want.
func equal(t *testing.T, what, want string, got ...any) {
	t.Helper()
	if text := strings.TrimSpace(fmt.Sprintln(got...)); text != want {
		t.Errorf("%s: %s, want %s", what, text, want)
	}
}
