package config

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/option"
)

// Load reads the settings from args, the environment and the settings file, on top of Default. It
// joins all errors, each naming the value's source. If there are any, it adds those of Validate, so
// that the user sees everything at once. Arguments other than flags are an error. pflag.ErrHelp is
// returned unchanged.
func Load(args []string, getenv func(string) (string, bool)) (Config, error) {
	c := Default()
	flags := newFlagSet()
	flags.Usage = func() {}
	for _, g := range c.FlagGroups() {
		flags.AddFlagSet(g.Flags)
	}
	l := loader{flags: flags, sources: make(map[string]string)}
	if err := l.readArguments(args); err != nil {
		return c, err
	}
	l.readEnvironment(getenv)
	if l.expandPaths("config") && c.File != "" {
		l.readFile(c.File)
	}
	l.expandPaths("data-dir", "gossip-key-file", "peer-cert", "peer-key", "peer-ca", "tls-cert", "tls-key", "tls-client-ca", "admin-key-file", "audit-file")
	c.LogLevel, c.LogFormat = strings.ToLower(c.LogLevel), strings.ToLower(c.LogFormat) // accept INFO too
	c.Compression = strings.ToLower(c.Compression)
	for _, addr := range []*string{&c.Listen, &c.HTTP, &c.Gossip, &c.Peer} {
		*addr = local.StripLoopbackZone(*addr)
	}
	c.sources = l.sources
	if c.Name == "" {
		c.Name = HostName()
	}
	if len(l.errs) > 0 {
		l.errs = append(l.errs, c.Validate())
	}
	return c, errors.Join(l.errs...)
}

type loader struct {
	flags *pflag.FlagSet
	// sources records where each given setting came from. The first source wins.
	sources map[string]string
	errs    []error
}

// readArguments parses the command line. An invalid value is collected with the other errors. An
// unknown flag or a plain argument stops the parsing, because the meaning of the rest is then
// unclear.
func (l *loader) readArguments(args []string) error {
	err := l.flags.ParseAll(args, func(f *pflag.Flag, value string) error {
		if err := option.CheckMissingValue(l.flags, args, f, value); err != nil {
			return err
		}
		if before := f.Value.String(); l.isSet(f.Name) && continuesList(f.Name, before, value) {
			value = before + "," + value
		}
		l.set(f, value, "")
		return nil
	})
	if empty, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		return &SettingError{Flag: empty.GetFlag().Name, Err: fmt.Errorf("has no value: %s", valueHint(empty.GetFlag()))}
	}
	if err != nil {
		return option.FlagError(l.flags, args, err)
	}
	if rest := l.flags.Args(); len(rest) > 0 {
		return fmt.Errorf("%q: a node takes only flags; give a switch its value with =, as in --insecure=false", rest[0])
	}
	return nil
}

// continuesList reports whether a flag that is given twice should get both values. If it returns false, the later value wins.
func continuesList(flag, before, value string) bool {
	alone := []string{"", "auto", "none"}
	return slices.Contains([]string{"join", "trusted-proxies", "webhook-secrets"}, flag) && !slices.Contains(alone, before) && !slices.Contains(alone, value)
}

func (l *loader) readEnvironment(getenv func(string) (string, bool)) {
	l.flags.VisitAll(func(f *pflag.Flag) {
		if l.isSet(f.Name) {
			return
		}
		// An empty variable is how shells and compose files say "not set".
		if v, ok := getenv(variableName(f.Name)); ok && v != "" {
			l.set(f, v, variableName(f.Name))
		}
	})
}

func (l *loader) isSet(flag string) bool {
	_, made := l.sources[flag]
	return made
}

func (l *loader) set(f *pflag.Flag, value, from string) {
	l.sources[f.Name] = from
	if err := f.Value.Set(option.NormalizeFlagValue(f, value)); err != nil {
		l.errs = append(l.errs, &SettingError{Flag: f.Name, Source: from, Err: fmt.Errorf("%q: %s", value, valueHint(f))})
		_ = f.Value.Set(f.DefValue) // restore the valid default, so that Validate adds no second error
	}
}

// valueHint describes the valid values of a flag.
func valueHint(f *pflag.Flag) string {
	switch f.Value.Type() {
	case "bool":
		return "want true or false"
	case "int", "int64":
		return "want a whole number, such as " + f.DefValue
	case "duration":
		return "want a time with its unit, such as 500ms, 30s, 12h or 7d"
	case "size":
		return "want a whole number with an optional unit, such as 64KiB, 8MiB or 1GiB"
	}
	if f.DefValue == "" {
		what, _ := pflag.UnquoteUsage(f)
		return "want a " + strings.ToLower(what)
	}
	return "want a value, such as " + f.DefValue
}

// HostName returns the default name of a node.
func HostName() string {
	name, err := os.Hostname()
	if err != nil || name == "" {
		return "node"
	}
	return name
}

// Usage returns the help for a node's flags, in sections.
func Usage() string {
	c := Default()
	var b strings.Builder
	for _, g := range c.FlagGroups() {
		fmt.Fprintf(&b, "%s:\n%s\n", g.Title, g.Flags.FlagUsagesWrapped(110))
	}
	return b.String()
}

// expandPaths applies ExpandPath to the named flags, and reports whether all are valid.
func (l *loader) expandPaths(flags ...string) (ok bool) {
	ok = true
	for _, flag := range flags {
		f := l.flags.Lookup(flag)
		path := f.Value.String()
		if path == "" {
			continue
		}
		full, err := option.ExpandPath(path)
		if err == nil {
			err = f.Value.Set(full)
		}
		if err != nil {
			l.errs = append(l.errs, &SettingError{Flag: flag, Source: l.sources[flag], Value: path, Err: err})
			ok = false
		}
	}
	return ok
}
