package actors

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

func (f *fakeProposer) reader(p *Partition) func(uint64) ([]byte, error) {
	return func(i uint64) ([]byte, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.logs[p.group].entries[i], nil
	}
}

// damage changes the content "intact" in the last entry of the log.
func (f *fakeProposer) damage(p *Partition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.logs[p.group]
	l.entries[l.last] = bytes.ReplaceAll(l.entries[l.last], []byte("intact"), []byte("broken"))
}

// stored publishes a packet of "r" that is too large to be kept in its record, and returns where it lies.
func (h *harness) stored() (ref repository.Ref) {
	seq := h.publish(plain("r", strings.Repeat("intact", 1000)))[0].seq
	_ = h.partition("r").View(func(m *repository.Machine) error { ref = must(payloadOf(m, "r", seq)); return nil })
	return ref
}

func TestSpillStopsAtBudgetAndErrors(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		p, first := d.partition("r"), d.stored().Index
		for range 4 {
			d.stored()
		}
		last, read := first+4, d.proposer.reader(p)
		durable := func(index uint64) {
			t.Helper()
			equal(t, "durable there, and one further", []bool{must(p.Durable(d.state, index)), must(p.Durable(d.state, index+1))}, []bool{true, false})
		}
		durable(0)
		reached, copied, err := p.Spill(last, 9000, read)
		if reached != first+1 || copied < 12_000 || err != nil {
			t.Errorf("spilled to %d, %d bytes, %v; want two packets from %d", reached, copied, err, first)
		}
		durable(first + 1)
		for _, fault := range []error{storage.ErrNoRoom, storage.ErrUnavailable} {
			_, _, err = p.Spill(last, 1<<20, func(i uint64) ([]byte, error) {
				if i == first+3 {
					return nil, fault
				}
				return read(i)
			})
			equal(t, "the error is returned", errors.Is(err, fault), true)
			durable(first + 2)
		}
	})
}

func TestDamagedPayloadIsReported(t *testing.T) {
	var reports []storage.GroupID
	others := false
	atDesk(t, func(s *deskSettings) {
		s.relay.Damaged = func(g storage.GroupID, _ error) bool { reports = append(reports, g); return others }
	}, func(t *testing.T, d *desk) {
		p, ref := d.partition("r"), d.stored()
		equal(t, "bytes", len(must(p.Payload(ref, []byte("ab")))), 2+int(ref.Length))
		equal(t, "gone", errors.Is(errOf(p.Payload(repository.Ref{Index: 1, Length: 1}, nil)), ErrGone), true)
		d.proposer.damage(p)
		for _, others = range []bool{false, true} {
			got, err := p.Payload(ref, []byte("ab"))
			equal(t, "buffer", string(got), "ab")
			equal(t, "damaged, given up", []bool{errors.Is(err, ErrDamaged), errors.Is(err, ErrGivenUp)}, []bool{!others, others})
		}
		equal(t, "reports", reports, []storage.GroupID{p.group, p.group})
	})
}

func TestCheckReadsEveryPayload(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		p, ref, paced := d.partition("r"), d.stored(), 0
		pace := func(n int) error { paced += n; return nil }
		d.proposer.truncate(t, p.group, ref.Index)
		d.stored()
		equal(t, "payloads", must(p.Check(d.state, pace)), 2)
		equal(t, "bytes", paced, 2*int(ref.Length))
		n, err := p.Check(d.state, func(int) error { return context.Canceled })
		equal(t, "ended at the first", n == 1 && errors.Is(err, context.Canceled), true)

		before := d.state.Snapshot()
		w := d.open(SessionConfig{})
		w.allDone(w.take(2))
		w.Close()
		pass(2 * time.Second)
		d.proposer.truncate(t, p.group, d.proposer.last(p.group))
		equal(t, "payloads that were settled since", errOf(p.Check(before, pace)), nil)
		equal(t, "close", before.Close(), nil)

		c := checker{p: p, m: must(repository.New(p.id, stateReader{d.state}, repository.Options{}))}
		equal(t, "missing in the spill", errors.Is(c.gone(repository.Ref{Index: c.m.Spilled(), Length: 1}), ErrDamaged), true)
		equal(t, "not spilled yet", c.gone(repository.Ref{Index: c.m.Spilled() + 1, Length: 1}), nil)
		d.stored()
		d.proposer.damage(p)
		equal(t, "damage is found", errors.Is(errOf(p.Check(d.state, pace)), ErrDamaged), true)
	})
}

// failingReader fails its n-th read.
type failingReader struct {
	storage.Reader
	n int
}

func (r *failingReader) Get(key []byte) ([]byte, error) {
	if r.n--; r.n == 0 {
		return nil, storage.ErrUnavailable
	}
	return r.Reader.Get(key)
}

func (r *failingReader) Scan(lower, upper []byte, visit func(key, value []byte) bool) error {
	if r.n--; r.n == 0 {
		return storage.ErrUnavailable
	}
	return r.Reader.Scan(lower, upper, visit)
}

func TestEveryFailedReadOfAStateIsReturned(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		p := d.partition("r")
		d.proposer.truncate(t, p.group, d.stored().Index)
		d.stored()
		equal(t, "log time", must(LogTimeIn(d.state, p.id)), time.Now().UnixMilli())
		for name, call := range map[string]func(storage.Reader) error{
			"applied":  func(r storage.Reader) error { _, _, err := p.AppliedIn(r); return err },
			"durable":  func(r storage.Reader) error { return errOf(p.Durable(r, 1)) },
			"log time": func(r storage.Reader) error { return errOf(LogTimeIn(r, p.id)) },
			"check":    func(r storage.Reader) error { return errOf(p.Check(r, func(int) error { return nil })) },
			"standalone": func(r storage.Reader) error {
				return p.Standalone(r, d.proposer.reader(p)).Scan(p.lower, p.upper, func(_, _ []byte) bool { return true })
			},
		} {
			for n, failed := 1, true; failed; n++ {
				r := &failingReader{d.state, n}
				err := call(r)
				failed = r.n <= 0
				equal(t, fmt.Sprint(name, " fails with read ", n), errors.Is(err, storage.ErrUnavailable), failed)
			}
		}
	})
}

// A partition with damaged records says so until they are cleared away or replaced.
func TestDamagedPartitionRecovers(t *testing.T) {
	for _, installed := range []bool{false, true} {
		state, r := newState(), &Relay{untaught: make(chan struct{}, 1)}
		key, _ := repository.PositionKeys(0)
		b := state.NewBatchSize(64)
		b.Set(key, []byte{0xff})
		equal(t, "damage", b.Commit(), nil)
		p := must(newPartition(r, 0, state))
		empty := p.machine
		_, _, err := p.Applied()
		equal(t, "corrupt", errors.Is(err, storage.ErrCorrupt) && errors.Is(p.Installed(), storage.ErrCorrupt), true)
		b = state.NewBatchSize(64)
		b.Delete(key)
		equal(t, "clear", b.Commit(), nil)
		if installed {
			err = p.Installed()
		} else {
			_, _, err = p.Applied()
		}
		equal(t, "error", errors.Join(err, p.broken), nil)
		equal(t, "the machine is new, and learns its ids", p.machine != empty && len(r.untaught) == 1, true)
	}
}
