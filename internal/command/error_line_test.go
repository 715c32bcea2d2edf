package command_test

import (
	"testing"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/testkit"
)

func TestErrorLineShowsTheCause(t *testing.T) {
	const traceback = "Traceback (most recent call last):\n  File \"a.py\"\n"
	for text, want := range map[string]string{
		"KeyError: a\n\n" + traceback + "KeyError: a":                        "KeyError: a",
		traceback + "KeyError: a\n\nThen:\n\n" + traceback + "ValueError: b": `Traceback (m … File "a.py" ValueError: b`,
	} {
		testkit.Equal(t, text, command.ErrorLine(text, 42), want)
	}
}
