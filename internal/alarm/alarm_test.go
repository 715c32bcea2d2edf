package alarm_test

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/alarm"
)

func open(t *testing.T) *alarm.Alarm {
	t.Helper()
	a, err := alarm.New()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Close() }) // some tests close it earlier
	return a
}

func TestRingsWhenItIsSetFor(t *testing.T) {
	a := open(t)
	for _, d := range []time.Duration{-time.Second, 0, 300 * time.Microsecond, 20 * time.Millisecond} {
		begin := time.Now()
		if err := a.Set(d); err != nil {
			t.Fatal(err)
		}
		if err := a.Wait(); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begin); took < d {
			t.Errorf("set for %v, rang after %v", d, took)
		}
	}
}

// The last Set applies, even while Wait is blocked on an earlier one.
func TestSetAnew(t *testing.T) {
	a := open(t)
	if err := a.Set(time.Hour); err != nil {
		t.Fatal(err)
	}
	rang := make(chan error, 1)
	go func() { rang <- a.Wait() }()
	select {
	case err := <-rang:
		t.Fatalf("rang an hour early: %v", err)
	case <-time.After(20 * time.Millisecond):
	}
	if err := a.Set(time.Millisecond); err != nil {
		t.Fatal(err)
	}
	if err := <-rang; err != nil {
		t.Error(err)
	}
}

func TestCloseEndsWait(t *testing.T) {
	a := open(t)
	ended := make(chan error, 1)
	go func() { ended <- a.Wait() }()
	if err := a.Close(); err != nil {
		t.Error(err)
	}
	if err := <-ended; !errors.Is(err, os.ErrClosed) {
		t.Errorf("Wait: %v", err)
	}
	if a.Set(time.Second) == nil {
		t.Error("a closed alarm was set")
	}
}
