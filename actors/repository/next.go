package repository

import (
	"fmt"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/decode"
)

// A settlement can publish "next packets", by a separate command directly after the settle command. They are
// published only once, because the command has no effect after a repeated or stale settlement. The backlog
// and disk limits do not apply to them, because otherwise workers could never empty a full repository.

// settledRange holds the packets that the latest settle command has settled as done.
type settledRange struct {
	after, through Seq   // the packets in (after, through]
	except         []Seq // without these, which an earlier command has settled ahead; sorted
	ahead          []Seq // and with these
}

func (x *settledRange) has(seq Seq) bool {
	if seq <= x.after || seq > x.through {
		return slices.Contains(x.ahead, seq)
	}
	_, repeated := slices.BinarySearch(x.except, seq)
	return !repeated
}

func (e *EntryBuilder) addNext(repo []byte, x *SettleResult) {
	e.beginCommand(cmdNext)
	e.b = record.AppendUvarints(e.b, x.Seq)
	e.BeginRepo(repo)
	for i := range x.Next {
		e.AddPacket(&x.Next[i])
	}
	e.EndRepo()
	e.endCommand()
}

func (m *Machine) applyNext(body []byte, off int) error {
	d := decode.New(body)
	seq := Seq(d.Uvarint())
	if d.Err() != nil {
		return fmt.Errorf("decode next packets: %w", d.Err())
	}
	if !m.settled.has(seq) || !m.state.LevelCostly() {
		return nil
	}
	results := &m.eff.Results
	n := len(results.Publish)
	err := m.applyPublish(d.Rest(), off+d.Offset(), false)
	results.Publish = results.Publish[:n] // drop the next packets' results, because the partition loop matches results to sent packets by index
	return err
}
