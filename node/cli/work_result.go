package cli

import (
	"fmt"
	"io"

	"github.com/waystation/waystation/client"
)

// maxResultBytes is what is kept of a command's standard output as a result: the node's limit.
const maxResultBytes = 1 << 20

// resultBuffer keeps the beginning of what a command writes to standard output, as its packet's result.
type resultBuffer struct {
	disabled  bool // nothing is kept
	data      []byte
	truncated bool
}

// writerOr returns where the command's standard output goes.
func (f *resultBuffer) writerOr(out io.Writer) io.Writer {
	if f.disabled {
		return out
	}
	return f
}

func (f *resultBuffer) Write(p []byte) (int, error) {
	n := min(len(p), maxResultBytes-len(f.data))
	f.data = append(f.data, p[:n]...)
	f.truncated = f.truncated || n < len(p)
	return len(p), nil
}

// attachTo makes the output the packet's result, which counts only if the packet is done.
func (f *resultBuffer) attachTo(d *client.Delivery, notes io.Writer) {
	if f.disabled {
		return
	}
	d.SetResult(f.data)
	if f.truncated {
		fmt.Fprintf(notes, "waystation: %s #%d: the result is truncated: only the first %d bytes of the command's output are kept\n", printable(d.RepoID), d.Sequence, maxResultBytes)
	}
}
