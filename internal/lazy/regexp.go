// Package lazy initializes package-level variables at their first use, instead of at every start of the program.
// Start-up time matters because hooks run the program for each push and each edit.
package lazy

import (
	"regexp"
	"sync"
)

// Regexp returns a function that compiles pattern at its first call, and panics if pattern is malformed.
func Regexp(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}
