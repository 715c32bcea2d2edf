package diagnosis

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/shell"
)

// maxError is how many characters of an error a status quotes.
const maxError = 160

func failure(x *repository.Failure) string {
	text := []rune(strings.TrimSpace(x.Error))
	if len(text) > maxError {
		text = append(text[:maxError], '…')
	}
	if x.Worker.Name == "" {
		return fmt.Sprintf("%q", string(text))
	}
	return fmt.Sprintf("%q at %s", string(text), worker(x.Worker))
}

func letter(x *repository.DeadLetter) string {
	if n := len(x.Failures); n > 0 {
		return fmt.Sprintf("dead letter %d (%s: %s)", x.Seq, x.Reason, failure(&x.Failures[n-1]))
	}
	return fmt.Sprintf("dead letter %d (%s)", x.Seq, x.Reason)
}

func worker(w repository.Worker) string {
	if w.Version == "" {
		return w.Name
	}
	return w.Name + " version " + w.Version
}

func plural[N int | uint64](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// span writes a duration as flags take it, in whole seconds if it has any.
func span(ms int64) (text string) {
	if ms < 1000 {
		return fmt.Sprintf("%dms", ms)
	}
	for i, unit := range []int64{86_400_000, 3_600_000, 60_000, 1000} {
		if ms >= unit {
			text += fmt.Sprintf("%d%c", ms/unit, "dhms"[i])
			ms %= unit
		}
	}
	return text
}

func oneLine(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, s)
}

// command is a command with one argument, which may begin like a flag.
func command(name, arg, flags string) string {
	if strings.HasPrefix(arg, "-") {
		return name + " " + flags + " -- " + shell.Word(arg)
	}
	return name + " " + shell.Word(arg) + " " + flags
}

func (f *Facts) dead(verb string) string {
	return "dead " + verb + " --group " + shell.Word(f.Group.Name) + " --repo " + shell.Word(f.Repo)
}

func (f *Facts) workers() string { return "workers --group " + shell.Word(f.Group.Name) }

func (f *Facts) work(variant string) string {
	if variant != "" {
		variant = " --variant " + shell.Word(variant)
	}
	return "work --group " + shell.Word(f.Group.Name) + variant + " -- CMD"
}
