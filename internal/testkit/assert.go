// Package testkit has the helpers that tests of several packages share: assertions, waiting,
// fake-clock bubbles, leak checks and aids for the race detector. Only tests may import it.
package testkit

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
)

// Equal marks the test as failed unless got and want are deeply equal, or are equal protobuf messages.
func Equal[T any](t testing.TB, what string, got, want T) {
	t.Helper()
	same := reflect.DeepEqual(got, want)
	if m, ok := any(got).(proto.Message); ok && !same {
		other, _ := any(want).(proto.Message)
		same = proto.Equal(m, other)
	}
	if !same {
		t.Errorf("%s:\n got %+v\nwant %+v", what, got, want)
	}
}

// Prints joins the values with spaces, and marks the test as failed if the result differs from the expected text.
func Prints(t testing.TB, what, want string, got ...any) {
	t.Helper()
	if text := strings.TrimSpace(fmt.Sprintln(got...)); text != want {
		t.Errorf("%s: %s, want %s", what, text, want)
	}
}

// NoError ends the test if err is not nil.
func NoError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// IsError ends the test unless err wraps want.
func IsError(t testing.TB, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("%s: got %v, want %v", what, err, want)
	}
}

// Must returns v, or panics if err is not nil.
func Must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// ErrorOf returns the error of a call, and drops its result.
func ErrorOf[T any](_ T, err error) error { return err }

// Values returns its arguments as a slice, so that one call of Equal can compare several values.
func Values(v ...any) []any { return v }
