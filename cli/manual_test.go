package cli

import (
	"strings"
	"testing"
)

func TestManualHasEveryCommandAndFlag(t *testing.T) {
	page := strings.ReplaceAll(cli(t, "", "manual").out, `\-`, "-")
	section := func(start, end string) string {
		_, text, ok := strings.Cut(page, "\n"+start+"\n")
		if !ok {
			t.Errorf("the manual has no %q", start)
		}
		text, _, _ = strings.Cut(text, "\n"+end)
		return text
	}
	flags := visibleFlags(t)
	check := func(text string, words ...string) {
		if strings.Contains(text, "the common flags") {
			text += section(".SH COMMON FLAGS", ".SH")
		}
		for _, flag := range flags[strings.Join(words, " ")] {
			if !strings.Contains(text, "--"+flag) {
				t.Errorf("%q lacks --%s", words, flag)
			}
		}
	}
	check(section(".SH FLAGS OF A NODE", ".SH"), "node")
	if text := section(".SS send", ".S"); !strings.Contains(text, "\nwaystation send --repo emails --text hello\n") {
		t.Errorf("send has no example: %s", text)
	}
	everyCommand(func(words ...string) { check(section(".SS "+strings.Join(words, " "), ".S"), words...) })
	if want := ".TP\n\\fB--http ADDR\\fR\nserve HTTP on ADDR (default \"127.0.0.1:7401\")\n"; !strings.Contains(page, want) {
		t.Errorf("the manual lacks %q", want)
	}
}

func TestRoffShowsTextAsWritten(t *testing.T) {
	for text, want := range map[string]string{".env a.b": `\&.env a.b`, `'a\b' --x…`: `\(aqa\eb\(aq \-\-x\[u2026]`} {
		if got := roff(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}
