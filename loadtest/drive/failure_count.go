package drive

import (
	"fmt"
	"sync/atomic"
)

// failureCount counts failures, and keeps the latest reason. It is safe for concurrent use.
type failureCount struct {
	count  atomic.Int64
	latest atomic.Pointer[error]
}

func (f *failureCount) record(err error) {
	f.latest.Store(&err)
	f.count.Add(1)
}

// note returns a line about the failures, or nothing if there were none.
func (f *failureCount) note(what string) []string {
	if f.count.Load() == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s: %d (the last: %v)", what, f.count.Load(), *f.latest.Load())}
}
