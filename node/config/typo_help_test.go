package config

import (
	"errors"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/internal/option"
)

func TestSpellingsOfHelp(t *testing.T) {
	for line, help := range map[string]bool{
		"-h": true, "-help": true, "--help": true,
		"-h -http": true, "-help -http": true, "--help -http": true,
		"-http": false, "-helper": false, "-http -help": false,
	} {
		flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
		flags.Usage = func() {}
		args := strings.Fields(line)
		if err := option.FlagError(flags, args, flags.Parse(args)); err == nil || errors.Is(err, pflag.ErrHelp) != help {
			t.Errorf("%s: got %v, want usage: %v", line, err, help)
		}
	}
}
