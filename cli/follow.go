package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/command"
)

func followFlag(fs *pflag.FlagSet) *bool {
	return fs.Bool("follow", false, "print the worker's live output as it is written, until the packet is finished")
}

// follower prints a packet's live output.
type follower struct {
	cmd     *command.Invocation
	id      string // the packet's id, if the user has given it
	started bool
	shown   []byte // the output printed for the latest attempt; the node limits its size
}

// outputLine is one line of the JSON output of --follow. The last line is the result instead, in the same format as without --follow.
type outputLine struct {
	Event   string `json:"event"` // attempt, output or truncated
	Attempt uint32 `json:"attempt"`
	Text    string `json:"text,omitempty"` // the output, if it is valid UTF-8
	Data    []byte `json:"data,omitempty"` // the output, if it is not valid UTF-8
}

// follow prints the events, and returns the outcome.
func (f *follower) follow(events iter.Seq2[client.OutputEvent, error]) (*client.PacketResult, error) {
	for e, err := range events {
		if err != nil || e.Outcome != nil {
			return e.Outcome, err
		}
		if err := f.print(&e); err != nil {
			return nil, err
		}
	}
	return nil, errors.New("the output ended before the packet was finished: follow it again")
}

func (f *follower) print(e *client.OutputEvent) error {
	switch cmd := f.cmd; {
	case cmd.JSON() && e.Start:
		return command.PrintJSON(cmd.Out, outputLine{Event: "attempt", Attempt: e.Attempt})
	case cmd.JSON() && e.Truncated:
		return command.PrintJSON(cmd.Out, outputLine{Event: "truncated", Attempt: e.Attempt})
	case cmd.JSON() && utf8.Valid(e.Data):
		return command.PrintJSON(cmd.Out, outputLine{Event: "output", Attempt: e.Attempt, Text: string(e.Data)})
	case cmd.JSON():
		return command.PrintJSON(cmd.Out, outputLine{Event: "output", Attempt: e.Attempt, Data: e.Data})
	case e.Start:
		if f.started {
			if f.inLine() { // end the current line, so that the new attempt's output starts on its own line
				fmt.Fprintln(cmd.Out)
				f.shown = f.shown[:0]
			}
			f.note(fmt.Sprintf("attempt %d starts over: the output above is from an attempt that did not finish", e.Attempt))
		}
		f.started, f.shown = true, f.shown[:0]
	case e.Truncated:
		f.note("the live output is truncated: the worker wrote more than is stored, or it was erased or has expired")
	default:
		f.shown = append(f.shown, e.Data...)
		if _, err := cmd.Out.Write(e.Data); err != nil {
			return fmt.Errorf("write output: %w", err)
		}
	}
	return nil
}

// note prints a message to standard error. If a terminal also shows the live output, the message starts on a new line.
func (f *follower) note(text string) {
	f.endLine()
	fmt.Fprintln(f.cmd.Err, "waystation:", text)
}

func (f *follower) inLine() bool { return len(f.shown) > 0 && !bytes.HasSuffix(f.shown, []byte("\n")) }

func (f *follower) endLine() {
	if f.inLine() {
		fmt.Fprintln(f.cmd.Err)
	}
}

// showResult prints the packet's result, except for the part that was already printed as live output.
func (f *follower) showResult(x *client.PacketResult) error {
	var fallback struct {
		PrimaryError string `json:"primary_error"`
	}
	rest := *x
	if !f.cmd.JSON() {
		rest.RepoID = command.ShownName(x.RepoID, cmp.Or(x.PacketID, f.id))
	}
	switch {
	case len(f.shown) == 0:
	case x.State != client.ResultDone:
		f.endLine()
	case bytes.HasPrefix(f.shown, x.Value): // the result is empty, or was already printed completely
		return nil
	case bytes.HasPrefix(x.Value, f.shown):
		rest.Value = x.Value[len(f.shown):]
	case json.Unmarshal(x.Value, &fallback) == nil && bytes.Equal(x.Value, client.FallbackResult(errors.New(fallback.PrimaryError), f.shown)):
		f.note("the fallback has answered, after: " + command.ErrorLine(fallback.PrimaryError, 400))
		return nil
	default:
		f.note("the result follows")
	}
	return showResult(f.cmd, &rest)
}
