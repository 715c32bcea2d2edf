package actors

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

func equal[T any](t testing.TB, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// must returns the result of a call that has no reason to fail.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// errOf returns the error of a call.
func errOf[T any](_ T, err error) error { return err }

// verdictOf is "OK", or the code and field of a refusal, or the text of another error.
func verdictOf(err error) string {
	var r *Refusal
	switch is := errors.As(err, &r); {
	case err == nil, is && r == nil:
		return "OK"
	case is:
		return strings.TrimSpace(r.Code + " " + r.Field)
	}
	return err.Error()
}

// atDesk runs f in a bubble, with a delivery service that has the group "g".
func atDesk(t *testing.T, change func(*deskSettings), f func(t *testing.T, d *desk)) {
	t.Helper()
	bubble(t, func(t *testing.T) {
		d := newDesk(t, change)
		d.group("g", nil)
		pass(time.Millisecond) // a time of 0 means "never" in several places
		f(t, d)
	})
}

// update changes the settings of the group "g", and has the service follow them at once.
func (d *desk) update(change func(*repository.GroupConfig)) {
	d.t.Helper()
	c, _ := d.groups.Group("g")
	change(&c)
	d.service.Update(d.groups.set(c))
	pass(0)
}

// atOnce takes what a worker gets without any time passing.
func (w *worker) atOnce() []Delivery {
	pass(0)
	return w.Take(1000, nil)
}
