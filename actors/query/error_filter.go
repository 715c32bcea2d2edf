package query

import (
	"strings"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/internal/caseless"
	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/errorgroup"
)

// ErrorFilter selects dead letters by their last errors. ErrorGroup is the id of a set of similar errors. Text must occur in the error,
// ignoring case. The zero value selects all dead letters.
type ErrorFilter struct{ ErrorGroup, Text string }

// Check returns a refusal if f is not valid.
func (f ErrorFilter) Check() error {
	switch {
	case f.ErrorGroup != "" && (len(f.ErrorGroup) != errorgroup.IDLen || strings.Trim(f.ErrorGroup, "0123456789abcdef") != ""):
		return refuse.Invalid("error_group", "must be the id of an error group, as `dead count` shows it; error_text selects by a part of the error")
	case len(f.Text) > maxTextBytes || !utf8.ValidString(f.Text):
		return refuse.Invalid("error_text", "must be at most 256 bytes of UTF-8")
	}
	return nil
}

// Matcher returns a predicate that is true for the dead letters that f selects. The predicate is not safe for concurrent use.
func (f ErrorFilter) Matcher() func(reason, lastError string) bool {
	text := caseless.NewFinder(f.Text)
	return func(reason, lastError string) bool {
		return text.Index(nocopy.Bytes(lastError)) >= 0 && (f.ErrorGroup == "" || errorgroup.ID(reason, errorgroup.Pattern(lastError)) == f.ErrorGroup)
	}
}
