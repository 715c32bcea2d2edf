package config

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/waystation/waystation/messages/plaintext"
)

// SettingError is a setting that a node cannot start with.
type SettingError struct {
	// Flag is its name, without the dashes.
	Flag string
	// Source is the variable, or the file and the line, that it came from; empty for the
	// command line and the default.
	Source string
	// Value is told where Err does not tell it.
	Value string
	// Err says what is wrong, and what to do.
	Err error
}

// Error begins with where the setting is to be changed.
func (e *SettingError) Error() string {
	text := fmt.Sprintf("--%s: %v", strings.TrimSpace(e.Flag+" "+e.Value), e.Err)
	if e.Source != "" {
		text = e.Source + ": " + text
	}
	return text
}

// Unwrap returns Err.
func (e *SettingError) Unwrap() error { return e.Err }

// Wrong says of a flag what is wrong with its value: for what only a start can find out,
// such as a port that is taken.
func (c *Config) Wrong(flag, value string, err error) error {
	return &SettingError{Flag: flag, Source: c.sources[flag], Value: value, Err: err}
}

// ReadFile reads a file that a setting names, as UTF-8; its error leaves the name to Wrong.
func ReadFile(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	var cause *os.PathError
	if errors.As(err, &cause) {
		return nil, fmt.Errorf("cannot be read: %w: name a file that this user may read", cause.Err)
	}
	return plaintext.UTF8(data), err
}
