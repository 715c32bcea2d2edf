package cli

import (
	"io"
	"strings"
	"sync"
)

// tailBuffer keeps the end of what is written to it.
type tailBuffer struct {
	mu  sync.Mutex
	end []byte
}

func (l *tailBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.end = append(l.end, p[max(len(p)-maxErrorBytes, 0):]...)
	if n := len(l.end); n > maxErrorBytes {
		l.end = append(l.end[:0], l.end[n-maxErrorBytes:]...)
	}
	return len(p), nil
}

// text is what was kept, short enough to go with the exit status.
func (l *tailBuffer) text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	end := l.end[max(len(l.end)-maxErrorBytes/2, 0):]
	return strings.TrimSpace(strings.ToValidUTF8(string(end), "\uFFFD"))
}

// teeWriter writes to two; the second never fails.
type teeWriter struct{ a, b io.Writer }

func (w *teeWriter) Write(p []byte) (int, error) {
	_, _ = w.b.Write(p)
	return w.a.Write(p)
}
