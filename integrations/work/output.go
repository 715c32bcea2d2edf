package work

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"sync"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/excerpt"
	"github.com/waystation/waystation/internal/protocol/httpmeta"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// resultBuffer keeps a command's standard output, up to one byte more than a result may have, so that an excess can be detected.
type resultBuffer struct{ data []byte }

func (b *resultBuffer) Write(p []byte) (int, error) {
	n := min(len(p), command.MaxResultBytes+1-len(b.data))
	b.data = append(b.data, p[:n]...)
	return len(p), nil
}

// outputOptions control how a command's standard output is used.
type outputOptions struct {
	keepOutput, streamOutput bool
	thenKind                 string
}

// commandOutput receives the standard output of one run.
type commandOutput struct {
	outputOptions
	writer io.Writer
	kept   resultBuffer
}

// newOutput returns the destination for a command's output: the worker's stdout, unless the output becomes a result or a follow-up packet.
func (o outputOptions) newOutput(d *client.Delivery, stdout io.Writer) *commandOutput {
	out := &commandOutput{outputOptions: o, writer: stdout}
	if o.keepOutput || o.thenKind != "" {
		out.writer = &out.kept
	}
	if o.streamOutput {
		out.writer = io.MultiWriter(d.Output(), out.writer)
	}
	return out
}

// attachTo stores a successful command's output as the packet's result, as a follow-up packet, or both, depending on the options. The
// returned error decides the packet's settlement.
func (o *commandOutput) attachTo(d *client.Delivery) error {
	if o.keepOutput {
		if len(o.kept.data) > command.MaxResultBytes { // do not retry, because the command would repeat its work for the same output
			return client.Dead(fmt.Errorf("%w: the command has succeeded, but its output has more than %d bytes: store it elsewhere and print its address, or omit --keep-output",
				client.ErrResultTooLarge, command.MaxResultBytes))
		}
		d.SetResult(o.kept.data)
	}
	if o.thenKind == "" {
		return nil
	}
	return publishNext(d, o.thenKind, o.kept.data)
}

// publishNext publishes the output as a follow-up packet of d, unless the output is empty. The returned error decides the settlement of d.
func publishNext(d *client.Delivery, kind string, output []byte) error {
	switch {
	case len(output) > command.MaxResultBytes: // give up, because the next worker could not detect the truncation, and a retry would be charged again
		return client.Dead(fmt.Errorf("%w: the output for --then-kind has more than %d bytes: store it elsewhere, and print its address", client.ErrResultTooLarge, command.MaxResultBytes))
	case len(output) == 0:
		return nil
	}
	metadata := maps.Clone(d.Metadata)
	maps.DeleteFunc(metadata, func(name, _ string) bool { // these entries describe only how the previous packet arrived
		return name == wire.RouteKey || name == httpmeta.QueryKey || strings.HasPrefix(name, httpmeta.HeaderPrefix)
	})
	err := d.Then(client.Packet{Kind: kind, Content: output, Metadata: metadata, Priority: d.Priority, Traceparent: d.ChildTraceparent()})
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == client.CodeInvalidArgument { // for example, the metadata no longer fits
		return client.Dead(err)
	}
	return err
}

// stderrBuffer keeps the first and the last maxErrorBytes bytes that are written to it.
type stderrBuffer struct {
	mu   sync.Mutex
	ends []byte
}

func (b *stderrBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ends = append(b.ends, p...); len(b.ends) > 2*maxErrorBytes {
		b.ends = append(b.ends[:maxErrorBytes], b.ends[len(b.ends)-maxErrorBytes:]...)
	}
	return len(p), nil
}

// text returns the beginning and the end of the output.
func (b *stderrBuffer) text() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return excerpt.Of(strings.TrimSpace(string(b.ends)), maxErrorBytes)
}
