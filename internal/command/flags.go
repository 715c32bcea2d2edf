package command

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/protocol/apijson"
)

// valueHints describes the valid values of a flag, by its type.
var valueHints = map[string]string{
	"int": "a whole number", "uint32": "a whole number of 0 or more", "uint64": "a whole number of 0 or more", "float64": "a number",
	"duration": "a duration such as 30s, 1h30m or 7d", "bool": "true or false", "boolfunc": "true or false", "stringToString": "key=value",
}

// nonEmptyFlags are the flags that refuse an empty value. Scripts pass one when a variable is
// unset, and the command would then do something unintended: use another cluster, select all
// repositories, or send a packet without an id.
var nonEmptyFlags = []string{"addr", "checkout-cache", "checkout-from", "id", "key-name", "mark", "order-policy", "outbox", "reason", "repo", "start", "strategy", "text", "then-kind", "tier", "time-zone", "timer", "to-namespace", "webhook"}

// parseFlags parses args into fs. It returns pflag.ErrHelp for --help.
func parseFlags(fs *pflag.FlagSet, args []string) error {
	err := fs.ParseAll(args, func(f *pflag.Flag, value string) error {
		if err := option.CheckMissingValue(fs, args, f, value); err != nil {
			return err
		}
		for _, arg := range args { // pflag reads -namespace as -n amespace, and -follow as -f -o llow
			word, _, _ := strings.Cut(arg, "=")
			if long, dashed := strings.CutPrefix(word, "-"); dashed && fs.Lookup(long) != nil && f.Shorthand != "" && strings.HasSuffix(arg, f.Shorthand+value) {
				return fmt.Errorf("-%s: flags begin with two dashes: did you mean --%[1]s?", long)
			}
		}
		if value == "" && slices.Contains(nonEmptyFlags, f.Name) {
			return fmt.Errorf("--%s has no value: give one, or leave it out", f.Name)
		}
		return fs.Set(f.Name, option.NormalizeFlagValue(f, value))
	})
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok && unknown.GetSpecifiedName() == "delay" {
		return Usagef("%s: --delay: there is no such flag: the sender delays a packet, with `send --deliver-after`, which also holds back the repository's later packets. "+
			"A timer, set with `send --in`, holds back nothing", fs.Name())
	}
	if err != nil {
		err = option.FlagError(fs, args, err)
	}
	if errors.Is(err, pflag.ErrHelp) {
		return err
	}
	if wrong, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		if hint, ok := errors.AsType[numberError](err); ok {
			return Usagef("%s: --%s %q: %v", fs.Name(), wrong.GetFlag().Name, wrong.GetValue(), hint)
		}
		if want := valueHints[wrong.GetFlag().Value.Type()]; want != "" {
			return Usagef("%s: --%s %q: want %s", fs.Name(), wrong.GetFlag().Name, wrong.GetValue(), want)
		}
	}
	if err != nil {
		return Usagef("%s: %v", fs.Name(), err)
	}
	if f := fs.Lookup("output"); f != nil && f.Value.String() != "text" && f.Value.String() != "json" {
		return Usagef("%s: --output %q: want text or json", fs.Name(), f.Value)
	}
	return nil
}

// HelpRequest is the error that a command returns if --help was given. cli.Main then prints the help text.
type HelpRequest struct {
	Command   Command
	UsageLine string
	Flags     *pflag.FlagSet // nil if the command has subcommands
}

func (h *HelpRequest) Error() string { return "usage: waystation " + h.UsageLine }

// SplitCommonFlags separates the leading common flags from the other arguments. Common flags set the address, namespace, credentials and output.
func SplitCommonFlags(args []string) (flags, rest []string) {
	common := []string{"--addr", "--namespace", "--output", "-o", "--json", "--tls", "--key-file", "--tls-ca", "--tls-client-cert", "--tls-client-key"}
	for rest = args; len(rest) > 0; {
		name, _, whole := strings.Cut(rest[0], "=")
		n := 2
		if whole || name == "--tls" || name == "--json" {
			n = 1
		}
		if !slices.Contains(common, name) || len(rest) < n {
			break
		}
		rest = rest[n:]
	}
	return args[:len(args)-len(rest)], rest
}

// numberFlag is a numeric flag that also accepts other notations, such as 40k or 120/min.
type numberFlag[N uint64 | float64] struct {
	pflag.Value
	parse func(string) (N, error)
}

// numberError is a parse error whose own text is shown to the user, instead of the general hint for the flag's type.
type numberError struct{ error }

// Set implements pflag.Value.
func (f numberFlag[N]) Set(text string) error {
	if f.Value.Set(text) == nil {
		return nil
	}
	n, err := f.parse(text)
	if errors.Is(err, apijson.ErrCount) {
		return err
	} else if err != nil {
		return numberError{err}
	}
	return f.Value.Set(fmt.Sprint(n))
}

// AlsoParse lets a numeric flag also accept the notations that the given function parses, such as 40k or 120/min.
func AlsoParse[N uint64 | float64](fs *pflag.FlagSet, name string, parse func(string) (N, error)) {
	flag := fs.Lookup(name)
	flag.Value = numberFlag[N]{flag.Value, parse}
}

// ExpandPaths expands ~ in the paths. This is needed because shells do not expand ~ everywhere, for example not after an equals sign.
func ExpandPaths(command string, paths ...*string) error {
	for _, path := range paths {
		full, err := option.ExpandPath(*path)
		if err != nil {
			return Usagef("%s: %s: %v", command, *path, err)
		}
		*path = full
	}
	return nil
}
