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
func (b *resultBuffer) writerOr(out io.Writer) io.Writer {
	if b.disabled {
		return out
	}
	return b
}

func (b *resultBuffer) Write(p []byte) (int, error) {
	n := min(len(p), maxResultBytes-len(b.data))
	b.data = append(b.data, p[:n]...)
	b.truncated = b.truncated || n < len(p)
	return len(p), nil
}

// attachTo makes the output the packet's result, which counts only if the packet is done.
func (b *resultBuffer) attachTo(d *client.Delivery, stderr io.Writer) {
	if b.disabled {
		return
	}
	d.SetResult(b.data)
	if b.truncated {
		fmt.Fprintf(stderr, "waystation: %s #%d: the result is truncated: only the first %d bytes of the command's output are kept\n", printable(d.RepoID), d.Sequence, maxResultBytes)
	}
}
