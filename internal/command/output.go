package command

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/internal/excerpt"
	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/shell"
	"github.com/waystation/waystation/internal/size"
)

// PrintJSON writes v as one line of JSON. API messages are encoded in the same way as in the HTTP API.
func PrintJSON(w io.Writer, v any) error {
	if m, ok := v.(proto.Message); ok {
		v = apijson.Marshal(m)
	}
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return fmt.Errorf("write answer: %w", err)
	}
	return nil
}

// PrintJSONLines writes one line for each item.
func PrintJSONLines[T any](w io.Writer, items []T) error {
	for _, item := range items {
		if err := PrintJSON(w, item); err != nil {
			return err
		}
	}
	return nil
}

// PrintTable prints the callback's tab-separated output in aligned columns.
func PrintTable(w io.Writer, fill func(w io.Writer)) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fill(t)
	if err := t.Flush(); err != nil {
		return fmt.Errorf("write answer: %w", err)
	}
	return nil
}

// LocalTime formats t in the local time zone. It returns a dash if t is nil.
func LocalTime(t *timestamppb.Timestamp) string {
	if t == nil {
		return "-"
	}
	return t.AsTime().Local().Format(time.DateTime)
}

// Printable replaces control characters, so that untrusted text cannot control the terminal, or reverse
// the rest of its line.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			return '\uFFFD'
		}
		return r
	}, s)
}

// Preview returns the start of content as one printable line.
func Preview(content []byte, most int) string {
	cut := len(content) > 4*most
	if cut {
		content = content[:4*most]
	}
	text := strings.Join(strings.Fields(strings.ToValidUTF8(string(content), "\uFFFD")), " ")
	runes := []rune(Printable(text))
	if cut || len(runes) > most {
		runes = append(runes[:min(len(runes), most-1)], '…')
	}
	return string(runes)
}

// ErrorLine shortens a worker's error to one printable line of about the given length in bytes, keeping the beginning and the end.
// It omits the traceback that the Python client appends to a one-line summary.
func ErrorLine(text string, most int) string {
	if summary, _, _ := strings.Cut(text, "\n\nTraceback ("); !strings.Contains(summary, "\n") {
		text = summary
	}
	return Printable(excerpt.Of(strings.Join(strings.Fields(text), " "), most))
}

// ShellWord quotes s for a command that the user can copy into a shell.
func ShellWord(s string) string { return shell.Quote(s) }

// PerSecond formats a rate. It returns a dash if the rate is 0.
func PerSecond(rate float64) string {
	if rate == 0 {
		return "-"
	}
	return fmt.Sprintf("%.0f/s", rate)
}

// OrDash returns the text with its control characters replaced, or a dash if the text is empty.
func OrDash(s string) string {
	return Printable(cmp.Or(s, "-"))
}

// NumberList formats numbers with commas between them.
func NumberList[N uint32 | uint64](numbers []N) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(numbers), "[]"), " ", ", ")
}

// OrNone formats a duration. It returns "none" if the duration is 0.
func OrNone(d time.Duration) string {
	if d == 0 {
		return "none"
	}
	return d.String()
}

// PrintWarnings writes each warning to standard error.
func PrintWarnings(s Streams, command string, warnings []string) {
	for _, text := range warnings {
		fmt.Fprintf(s.Err, "waystation: %s: WARNING: %s\n", command, text)
	}
}

// CountOf formats a number with its noun, as in "2 packets".
func CountOf(n uint64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// RoundedSize formats bytes, as in "1.5MiB".
func RoundedSize(n uint64) string {
	for _, unit := range []int64{1 << 40, 1 << 30, 1 << 20, 1 << 10} {
		if n >= uint64(unit) {
			return fmt.Sprintf("%.1f%s", float64(n)/float64(unit), strings.TrimPrefix(size.Format(unit), "1"))
		}
	}
	return CountOf(n, "byte")
}
