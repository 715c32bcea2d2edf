// Package nocopy converts strings without copying them.
package nocopy

import "unsafe"

// Bytes returns the bytes of s, which must not be modified.
func Bytes(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }
