package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/node/config"
)

// valueHints describes the valid values of a flag, by its type.
var valueHints = map[string]string{
	"int": "a whole number", "uint32": "a whole number from 0 on", "uint64": "a whole number from 0 on", "float64": "a number",
	"duration": "a duration such as 30s, 1h30m or 7d", "bool": "true or false", "stringToString": "key=value",
}

// nonEmptyFlags are the flags that refuse an empty value. Scripts pass one when a variable is
// unset, and the command would then do something unintended: use another cluster, select all
// repositories, or send a packet without an id.
var nonEmptyFlags = []string{"addr", "checkout-cache", "checkout-from", "id", "key-name", "mark", "order-policy", "outbox", "reason", "repo", "start", "strategy", "then-kind", "tier", "time-zone", "to-namespace", "webhook"}

// parseFlags parses args into fs. It returns a *helpRequest for --help.
func parseFlags(fs *pflag.FlagSet, args []string, usageLine string) error {
	err := fs.ParseAll(args, func(f *pflag.Flag, value string) error {
		if err := config.CheckMissingValue(fs, args, f, value); err != nil {
			return err
		}
		if long := f.Shorthand + value; f.Shorthand != "" && fs.Lookup(long) != nil && slices.Contains(args, "-"+long) {
			return fmt.Errorf("-%s: flags begin with two dashes: did you mean --%[1]s?", long) // pflag reads -namespace as -n amespace
		}
		if value == "" && slices.Contains(nonEmptyFlags, f.Name) {
			return fmt.Errorf("--%s has no value: give one, or leave it out", f.Name)
		}
		return fs.Set(f.Name, config.NormalizeFlagValue(f, value))
	})
	if err != nil {
		err = config.FlagError(fs, args, err)
	}
	if errors.Is(err, pflag.ErrHelp) {
		return &helpRequest{usageLine, fs}
	}
	if wrong, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		if hint, ok := errors.AsType[numberError](err); ok {
			return usagef("%s: --%s %q: %v", fs.Name(), wrong.GetFlag().Name, wrong.GetValue(), hint)
		}
		if want := valueHints[wrong.GetFlag().Value.Type()]; want != "" {
			return usagef("%s: --%s %q: want %s", fs.Name(), wrong.GetFlag().Name, wrong.GetValue(), want)
		}
	}
	if err != nil {
		return usagef("%s: %v", fs.Name(), err)
	}
	if f := fs.Lookup("output"); f != nil && f.Value.String() != "text" && f.Value.String() != "json" {
		return usagef("%s: --output %q: want text or json", fs.Name(), f.Value)
	}
	return nil
}

// helpRequest is the error with which a command ends when it is given --help. Main prints it.
type helpRequest struct {
	usageLine string
	flags     *pflag.FlagSet
}

func (h *helpRequest) Error() string {
	return fmt.Sprintf("Usage: waystation %s\n\n%s", h.usageLine, h.flags.FlagUsagesWrapped(100))
}

// splitCommonFlags splits leading flags for the address, the namespace, credentials and the output from the remaining arguments.
func splitCommonFlags(args []string) (flags, rest []string) {
	for rest = args; len(rest) > 0; {
		name, _, whole := strings.Cut(rest[0], "=")
		n := 2
		if whole || name == "--tls" {
			n = 1
		}
		if name != "--addr" && name != "--namespace" && name != "--output" && name != "--tls" && !isCredentialFlag(name) || len(rest) < n {
			break
		}
		rest = rest[n:]
	}
	return args[:len(args)-len(rest)], rest
}
