package identity

import (
	"regexp"
	"strings"
)

// Names returns the name of a node, or "" if it is unknown. Packages that know only node ids put
// those into errors and log lines. Names translates such text for people.
type Names func(NodeID) string

var idPattern = regexp.MustCompile(`\b[0-9a-f]{32}\b`)

// shortIDDigits is how many digits of the id stay next to a name. They are needed because a new
// node may reuse the name of a removed one.
const shortIDDigits = 8

// Text replaces each id of a known node in s with "name (first digits)". If s is only an id, the
// result is only the name.
func (names Names) Text(s string) string {
	return idPattern.ReplaceAllStringFunc(s, func(digits string) string {
		id, err := ParseNodeID(digits)
		if err != nil {
			return digits
		}
		switch name := names(id); {
		case name == "", strings.Contains(s, name+" ("+digits), strings.Contains(s, "/"+digits): // already named, or part of a path
			return digits
		case s == digits:
			return name
		default:
			return name + " (" + digits[:shortIDDigits] + ")"
		}
	})
}

// Wrap applies Text to an error's message. It returns err itself if nothing changes.
func (names Names) Wrap(err error) error {
	if err == nil {
		return nil
	}
	if text := names.Text(err.Error()); text != err.Error() {
		return &namedError{text: text, cause: err}
	}
	return err
}

type namedError struct {
	text  string
	cause error
}

func (e *namedError) Error() string { return e.text }
func (e *namedError) Unwrap() error { return e.cause }
