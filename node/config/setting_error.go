package config

import (
	"fmt"
	"os"
	"strings"

	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/plaintext"
)

// SettingError reports a setting that a node cannot start with.
type SettingError struct {
	// Flag is the setting's name, without the dashes.
	Flag string
	// Source is the variable, or the file and line, that set it; empty for the command line and the
	// default.
	Source string
	// Value is set if Err does not already quote it.
	Value string
	// Err says what is wrong, and what to do.
	Err error
}

// Error starts with the place where the setting has to be changed.
func (e *SettingError) Error() string {
	text := fmt.Sprintf("--%s: %v", strings.TrimSpace(e.Flag+" "+e.Value), e.Err)
	if e.Source != "" {
		text = e.Source + ": " + text
	}
	return text
}

// Unwrap returns Err.
func (e *SettingError) Unwrap() error { return e.Err }

// SettingError builds the error for a problem with a setting that is detected only at startup, such
// as a port that is in use.
func (c *Config) SettingError(flag, value string, err error) error {
	return &SettingError{Flag: flag, Source: c.sources[flag], Value: value, Err: err}
}

// ReadFile reads a file that a setting names, and converts it to UTF-8. Its error omits the path,
// which the caller's SettingError adds.
func ReadFile(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	return plaintext.Joined(data), option.WithoutPath(err)
}
