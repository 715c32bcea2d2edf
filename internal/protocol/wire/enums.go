package wire

import "strings"

// Priorities and Encodings say how many values the enums Priority and ContentEncoding have.
const (
	Priorities = 3
	Encodings  = 3
)

// PriorityNames returns the names of the priorities, indexed by the enum's value. These names are used in JSON, headers,
// flags and metrics.
func PriorityNames() []string { return (&[Priorities]string{"normal", "high", "low"})[:] }

// PriorityChoices lists the names for a help text or an error: "normal, high or low".
func PriorityChoices() string {
	return strings.Join(PriorityNames()[:Priorities-1], ", ") + " or " + PriorityNames()[Priorities-1]
}

// EncodingNames returns the names of the content encodings, indexed by the enum's value.
func EncodingNames() []string { return (&[Encodings]string{"identity", "gzip", "zstd"})[:] }
