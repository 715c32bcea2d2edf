// Package errorgroup groups and counts dead letters whose error texts differ only in numbers and ids.
package errorgroup

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/excerpt"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// maxPatternBytes limits a pattern's length. A long error is truncated when it is stored, and longer numbers leave room for fewer
	// words. A pattern must end well before the truncation. Otherwise errors of the same kind would get different patterns.
	maxPatternBytes = 240
	// A word that has only the letters a to f counts as an id, such as a commit hash, if it is at least minHexIDBytes long.
	minHexIDBytes = 7
	// IDLen is the number of hexadecimal digits of an id.
	IDLen = 16
	// A Tally counts at most maxTalliedGroups groups, and lists at most maxListedGroups of them, largest first.
	maxTalliedGroups = 1000
	maxListedGroups  = 100
)

// Pattern replaces each number and id in an error with #. Hyphens, underscores and dots do not end a word, so a UUID or a version
// becomes one #. All nodes must use the same rule: a client may get the hash of a pattern from one node and send it to another.
func Pattern(text string) string {
	out := make([]byte, 0, len(text))
	for i := 0; i < len(text); {
		end, hasDigit := i, false
		for end < len(text) && (isAlphanumeric(text[end]) || end > i && end+1 < len(text) && isJoiner(text[end]) && isAlphanumeric(text[end+1])) {
			hasDigit = hasDigit || text[end] >= '0' && text[end] <= '9'
			end++
		}
		switch word := text[i:end]; {
		case word == "":
			out = append(out, text[i])
			end++
		case hasDigit, len(word) >= minHexIDBytes && strings.TrimLeft(word, "abcdefABCDEF") == "":
			out = append(out, '#')
		default:
			out = append(out, word...)
		}
		i = end
	}
	return excerpt.Of(string(out), maxPatternBytes)
}

func isAlphanumeric(c byte) bool { return c >= '0' && c <= '9' || c|0x20 >= 'a' && c|0x20 <= 'z' }
func isJoiner(c byte) bool       { return c == '-' || c == '_' || c == '.' }

// ID computes the id of an error group from its reason and its pattern.
func ID(reason, pattern string) string {
	sum := sha256.Sum256([]byte(reason + " " + pattern))
	return hex.EncodeToString(sum[:IDLen/2])
}

// Tally adds up the counts of error groups. Its keys are the groups' ids.
type Tally map[string]*waystationv1.ErrorGroup

// Add adds an error group's count to the tally. It may retain and modify g. A full tally ignores new groups.
func (t Tally) Add(g *waystationv1.ErrorGroup) {
	sum := t[g.GetId()]
	if sum == nil {
		if len(t) < maxTalliedGroups {
			t[g.GetId()] = g
		}
		return
	}
	sum.Count += g.GetCount()
	if g.GetFirstAt().AsTime().Before(sum.GetFirstAt().AsTime()) {
		sum.FirstAt = g.GetFirstAt()
	}
	if g.GetLastAt().AsTime().After(sum.GetLastAt().AsTime()) {
		sum.LastAt = g.GetLastAt()
	}
}

// Largest returns the largest groups, largest first.
func (t Tally) Largest() []*waystationv1.ErrorGroup {
	list := slices.SortedFunc(maps.Values(t), func(a, b *waystationv1.ErrorGroup) int {
		return cmp.Or(cmp.Compare(b.GetCount(), a.GetCount()), cmp.Compare(a.GetId(), b.GetId()))
	})
	return list[:min(len(list), maxListedGroups)]
}
