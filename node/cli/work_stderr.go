package cli

import (
	"io"
	"strings"
	"sync"
)

// tailBuffer keeps the last maxErrorBytes that are written to it.
type tailBuffer struct {
	mu  sync.Mutex
	end []byte
}

func (b *tailBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.end = append(b.end, p[max(len(p)-maxErrorBytes, 0):]...)
	if n := len(b.end); n > maxErrorBytes {
		b.end = append(b.end[:0], b.end[n-maxErrorBytes:]...)
	}
	return len(p), nil
}

// text returns the end of the output, short enough to fit into an error with the exit status.
func (b *tailBuffer) text() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	end := b.end[max(len(b.end)-maxErrorBytes/2, 0):]
	return strings.TrimSpace(strings.ToValidUTF8(string(end), "\uFFFD"))
}

// teeWriter writes to a and b, and ignores errors of b.
type teeWriter struct{ a, b io.Writer }

func (w *teeWriter) Write(p []byte) (int, error) {
	_, _ = w.b.Write(p)
	return w.a.Write(p)
}
