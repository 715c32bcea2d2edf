package state

import (
	"bytes"
	"fmt"
)

// Reader gives read-only access to the partition's applied state. A returned value is valid only
// until the next call.
type Reader interface {
	// Get returns the value of key, and whether there is one.
	Get(key []byte) (value []byte, ok bool, err error)
	// Scan visits the keys in [lower, upper) in order until visit returns false. visit must not
	// keep its arguments or call the Reader.
	Scan(lower, upper []byte, visit func(key, value []byte) bool) error
}

// NearReader is a Reader with a faster path for many consecutive reads, ideally of ascending keys.
// Use the Reader that Near returns, then call done.
type NearReader interface {
	Reader
	Near() (near Reader, done func())
}

// CorruptError reports a record that cannot be decoded. Such a record is never served.
type CorruptError struct {
	Key  []byte
	What string
}

// Error names the record's key in hex.
func (e *CorruptError) Error() string {
	return fmt.Sprintf("damaged record %x: %s", e.Key, e.What)
}

// Corrupt returns a CorruptError with a copy of key.
func Corrupt(key []byte, what string) error { return &CorruptError{bytes.Clone(key), what} }

// CorruptIf converts a record's decoding error to a CorruptError. It returns nil for a nil error.
func CorruptIf(key []byte, cause error) error {
	if cause == nil {
		return nil
	}
	return Corrupt(key, cause.Error())
}

func CloneKey(k []byte) []byte { return bytes.Clone(k) }
