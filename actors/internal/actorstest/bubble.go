package actorstest

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/internal/awaiting"
)

// audits check that counters equal what they count, and that nobody sleeps while there is work. They run while all
// goroutines of the current bubble are blocked. The list is nil outside a bubble, so no test of this package may be parallel.
var audits []func()

// passes counts the calls of pass in the current bubble.
var passes int

// Bubble runs f where time passes only when nothing else happens. Its relays and delivery services are audited
// in calls of pass, and at the end.
func Bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		audits, passes = []func(){}, 0
		defer func() { audits = nil }()
		f(t)
		AuditAll()
	})
}

// Pass lets d pass, and all that it brings. Only in a bubble.
func Pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
	if passes++; passes <= 64 || passes%64 == 0 { // some tests pass many thousand times
		AuditAll()
	}
}

// AuditAll waits until all goroutines of the bubble are blocked, and runs the audits.
func AuditAll() {
	synctest.Wait()
	for _, audit := range audits {
		audit()
	}
}

// Patience is how long a test waits for what must happen. It is long, because it
// is only used up by a test that fails.
const Patience = 30 * time.Second

// Await waits until cond holds. It polls, because what it waits for has no one
// place that could tell.
func Await(t testing.TB, what string, cond func() bool) {
	t.Helper()
	awaiting.Until(t, Patience, 200*time.Microsecond, what, cond)
}

func Receive[T any](t testing.TB, c <-chan T) T {
	t.Helper()
	select {
	case v := <-c:
		return v
	case <-time.After(Patience):
		t.Fatal("gave up waiting")
		panic("unreachable")
	}
}

// AddAudit registers a check that runs in Pass and at the end of the current Bubble, unless the
// test has failed. Outside a Bubble it does nothing.
func AddAudit(t testing.TB, audit func()) {
	if audits == nil {
		return
	}
	audits = append(audits, func() {
		if !t.Failed() {
			audit()
		}
	})
}

// SkipAudits turns the audits off for the rest of the current Bubble.
func SkipAudits() { audits = nil }
