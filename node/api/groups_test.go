package api

import (
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/refuse"
)

func TestUnknownGroupSuggestsASimilarName(t *testing.T) {
	long := strings.Repeat("x", 1000)
	for name, want := range map[string]string{"reviewx": "did you mean \"review\"? See `group list`", "docs": "see `group list`", long + "y": "see `group list`"} {
		equal(t, name, *UnknownGroup(name, []string{"ci", "review", long}), refuse.Refusal{Code: refuse.CodeNotFound, Field: "group", Message: "there is no such group: " + want})
	}
}
