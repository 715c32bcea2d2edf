package checkout

import (
	"bytes"
	"fmt"
	"regexp"
)

// ambiguousHeader matches the header of a file below a folder whose name ends in a space. No other line of a diff begins in this way.
var ambiguousHeader = regexp.MustCompile(`(?m)^diff --git a/.* /.*$`)

// quoteAmbiguousNames quotes the names in such headers. Git writes them without quotes, but Git 2.39 cannot apply them to a binary or empty file.
func quoteAmbiguousNames(diff []byte) []byte {
	if !bytes.Contains(diff, []byte(" /")) {
		return diff
	}
	return ambiguousHeader.ReplaceAllFunc(diff, func(line []byte) []byte {
		names := line[len("diff --git a/"):]
		name := names[:max(len(names)-len(" b/"), 0)/2]
		if string(names) != fmt.Sprintf("%s b/%s", name, name) { // a rename has its names in further lines
			return line
		}
		return fmt.Appendf(nil, `diff --git "a/%s" "b/%s"`, name, name) // a name without quotes has no character that needs an escape
	})
}
