package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/messages/shell"
)

// printJSON writes v as one line, as the HTTP interface would answer it.
func printJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return fmt.Errorf("write answer: %w", err)
	}
	return nil
}

// printMessage writes what a call answered as one line, in the names and forms of the
// HTTP interface.
func printMessage(w io.Writer, m proto.Message) error {
	line, err := protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Marshal(m)
	if err != nil {
		return fmt.Errorf("write answer: %w", err)
	}
	return printJSON(w, json.RawMessage(line))
}

func printTable(w io.Writer, fill func(w io.Writer)) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fill(t)
	if err := t.Flush(); err != nil {
		return fmt.Errorf("write answer: %w", err)
	}
	return nil
}

// localTime is for a person at this machine; a dash for no time.
func localTime(t *timestamppb.Timestamp) string {
	if t == nil {
		return "-"
	}
	return t.AsTime().Local().Format(time.DateTime)
}

// printable keeps what a stranger wrote from driving the terminal.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f || (r >= 0x80 && r < 0xa0) {
			return '\uFFFD'
		}
		return r
	}, s)
}

// preview is the beginning of content on one line, for a terminal.
func preview(content []byte, most int) string {
	if len(content) > 4*most {
		content = content[:4*most]
	}
	text := strings.Join(strings.Fields(strings.ToValidUTF8(string(content), "\uFFFD")), " ")
	runes := []rune(printable(text))
	if len(runes) > most {
		runes = append(runes[:most-1], '…')
	}
	return string(runes)
}

// shellWord is s as a word of a command that can be copied into a shell.
func shellWord(s string) string { return shell.Word(s) }

// perSecond is a rate, of which 0 is none.
func perSecond(rate float64) string {
	if rate == 0 {
		return "-"
	}
	return fmt.Sprintf("%.0f/s", rate)
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return printable(s)
}
