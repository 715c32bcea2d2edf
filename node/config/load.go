package config

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/pflag"
)

// Load reads the settings from args, the environment and the settings file, over
// Default. It joins all faults, each naming where the value came from; with any, what
// Validate finds too, so that all is named at once. What args hold beyond flags is a
// fault. pflag.ErrHelp comes back as it is.
func Load(args []string, getenv func(string) (string, bool)) (Config, error) {
	c := Default()
	flags := newFlagSet()
	flags.Usage = func() {}
	for _, g := range c.Groups() {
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
	l.expandPaths("data-dir", "gossip-key-file", "peer-cert", "peer-key", "peer-ca")
	c.LogLevel, c.LogFormat = strings.ToLower(c.LogLevel), strings.ToLower(c.LogFormat) // many write INFO
	for _, addr := range []*string{&c.Listen, &c.HTTP, &c.Gossip, &c.Peer} {
		*addr = StripLoopbackZone(*addr)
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
	// sources is where each setting came sources that was made: the first one counts.
	sources map[string]string
	errs    []error
}

// readArguments reads the command line. Values that cannot be read are noted with all
// other faults; what is no flag ends it, as the rest may be meant otherwise.
func (l *loader) readArguments(args []string) error {
	err := l.flags.ParseAll(args, func(f *pflag.Flag, value string) error {
		if err := CheckMissingValue(l.flags, args, f, value); err != nil {
			return err
		}
		l.set(f, value, "")
		return nil
	})
	if empty, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		return &SettingError{Flag: empty.GetFlag().Name, Err: fmt.Errorf("has no value: %s", valueHint(empty.GetFlag()))}
	}
	if err != nil {
		return FlagError(l.flags, args, err)
	}
	if rest := l.flags.Args(); len(rest) > 0 {
		return fmt.Errorf("%q: a node takes only flags; give a switch its value with =, as in --insecure=false", rest[0])
	}
	return nil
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
	if err := f.Value.Set(NormalizeFlagValue(f, value)); err != nil {
		l.errs = append(l.errs, &SettingError{Flag: f.Name, Source: from, Err: fmt.Errorf("%q: %s", value, valueHint(f))})
		_ = f.Value.Set(f.DefValue) // which is right: nothing more is to be said of it
	}
}

// valueHint says what a flag's value looks like.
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

// HostName is the name of a node that was given none: the host's.
func HostName() string {
	name, err := os.Hostname()
	if err != nil || name == "" {
		return "node"
	}
	return name
}

// Usage is the text of the serving flags, in groups.
func Usage() string {
	c := Default()
	var b strings.Builder
	for _, g := range c.Groups() {
		fmt.Fprintf(&b, "%s:\n%s\n", g.Title, g.Flags.FlagUsagesWrapped(110))
	}
	return b.String()
}
