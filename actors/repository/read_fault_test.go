package repository

import (
	"errors"
	"fmt"
	"testing"
)

var errReadFault = errors.New("injected read fault")

// faultyReader fails its n-th read.
type faultyReader struct {
	Reader
	n int
}

func (r *faultyReader) Get(key []byte) ([]byte, bool, error) {
	if r.n--; r.n == 0 {
		return nil, false, errReadFault
	}
	return r.Reader.Get(key)
}

func (r *faultyReader) Scan(lower, upper []byte, visit func(k, v []byte) bool) error {
	if r.n--; r.n == 0 {
		return errReadFault
	}
	return r.Reader.Scan(lower, upper, visit)
}

// failEachRead runs call on a new machine once for each of its reads, which fails. The call must return that error.
func failEachRead(t *testing.T, what string, rep *testReplica, call func(*Machine) error) {
	t.Helper()
	for n := 1; ; n++ {
		r := &faultyReader{Reader: rep.state}
		m, err := New(rep.m.partition, r, Options{CachedRepositories: 8, FilterBytes: 1 << 10})
		if err != nil {
			t.Fatal(err)
		}
		r.n = n
		if err = call(m); r.n > 0 {
			return
		}
		if !errors.Is(err, errReadFault) {
			t.Errorf("%s: read %d failed, and the error is %v", what, n, err)
		}
	}
}

// A replica that goes on after a failed read would differ from the others, and a query would answer "not there".
func TestEveryFailedReadIsReturned(t *testing.T) {
	for seed := range uint64(4) {
		x, rep := newModel(t, seed), newReplica(t, Options{})
		for range 400 {
			x.step()
		}
		for i, data := range x.log {
			index := uint64(i + 1)
			failEachRead(t, fmt.Sprint("seed ", seed, ", entry ", index), rep, func(m *Machine) error {
				return m.Apply(index, 1, data, &Effects{})
			})
			rep.eff.Reset()
			if err := rep.m.Apply(index, 1, data, &rep.eff); err != nil {
				t.Fatal(err)
			}
			rep.state.write(&rep.eff)
			if i%20 != 0 {
				continue
			}
			for name, query := range everyQuery([]byte(x.repos[0].name), GroupID(1+i%modelGroups), Seq(1+i/20)) {
				failEachRead(t, name, rep, query)
			}
		}
	}
}

func everyQuery(repo []byte, g GroupID, seq Seq) map[string]func(*Machine) error {
	last := func(results ...any) error { err, _ := results[len(results)-1].(error); return err }
	return map[string]func(*Machine) error{
		"New":         func(m *Machine) error { return last(New(m.partition, m.state, Options{CachedRepositories: 8})) },
		"Behind":      func(m *Machine) error { return last(m.SlowestGroup(repo)) },
		"Buried":      func(m *Machine) error { return last(m.FindDeadLetter(repo, seq)) },
		"Dead":        func(m *Machine) error { return last(m.DeadLetter(g, repo, seq)) },
		"DeadLetters": func(m *Machine) error { return last(m.DeadLetters(g, nil, nil, 9)) },
		"Due":         func(m *Machine) error { return last(m.MaintenanceDue(m.LogTime())) },
		"FindID":      func(m *Machine) error { return last(m.FindID(repo, []byte("id"), 0)) },
		"Lane":        func(m *Machine) error { return last(m.Lane(g, repo)) },
		"Leases":      func(m *Machine) error { return m.Leases(func(Lease) bool { return true }) },
		"Matched":     func(m *Machine) error { return last(m.MatchesVariant(g, repo)) },
		"NumericID":   func(m *Machine) error { return last(m.NumericID(repo, seq)) },
		"OpenGrant":   func(m *Machine) error { return last(m.OpenGrant(g, repo, &GrantResult{})) },
		"Packets":     func(m *Machine) error { return last(m.Packets(repo, seq, 9, nil)) },
		"Position":    func(m *Machine) error { return last(m.Position(repo, []byte("p"))) },
		"Receipt":     func(m *Machine) error { return last(m.Receipt(repo, []byte("p"), 1, 1)) },
		"References":  func(m *Machine) error { return m.References(func(Ref) error { return nil }) },
		"Repo":        func(m *Machine) error { return last(m.Repo(repo)) },
		"ResultOf":    func(m *Machine) error { return last(m.ResultOf(g, repo, seq, 0)) },
		"Runnable":    func(m *Machine) error { return last(m.ReadyLanes(g, nil, m.LogTime(), 9, nil)) },
		"Settled":     func(m *Machine) error { return last(m.SpillableIndex(m.Applied(), false)) },
		"Spelling":    func(m *Machine) error { return last(m.Spelling(repo)) },
		"Standing":    func(m *Machine) error { return last(m.PacketStatus(g, repo, seq)) },
		"Count":       func(m *Machine) error { return last(counted(m, g, repo)) },
	}
}
