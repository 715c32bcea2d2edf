package view

import (
	"encoding/binary"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/storage"
)

// RetentionUse returns the bytes that count towards Config.RetentionBytes, and how many bytes the partition may retain above that share.
func (m *View) RetentionUse() (live, extra uint64) {
	return m.state.LiveBytes(), m.state.Stats.ExtraRetentionBytes
}

// RetentionRule says what the retention does to the packets that wait for a group in a repository.
type RetentionRule struct {
	Spares  bool // it does not end them
	Deletes bool // it leaves no dead letters
	Blocks  bool // the first of them blocks the repository
}

// RetentionRule returns the rule of a group's lane. The repository's name is the stored name.
func (m *View) RetentionRule(id record.GroupID, repo string) RetentionRule {
	g := m.state.Group(id)
	if g == nil {
		return RetentionRule{Spares: true}
	}
	return RetentionRule{
		Spares:  m.state.KeepsPackets(g) || m.state.ExtendsRetention(g),
		Deletes: g.Cfg.OnExpiry == record.ExpiryDelete,
		Blocks:  g.BlocksAtRetention(repo),
	}
}

// OldestDead describes the first of a group's dead letters that time will delete.
type OldestDead struct {
	AtMs    int64
	Blocked string // the stored name of the repository that it blocks, or ""
}

// deadAgesPerPage is how many dead letters one call of FindOldestDead examines.
const deadAgesPerPage = 1024

// FindOldestDead reads a page of the dead letters by age, and adds the groups that are missing from the map. Pass nil at first, and then
// the previous result, which is nil after the last page.
func (m *View) FindOldestDead(found map[record.GroupID]OldestDead, from []byte) (next []byte, err error) {
	table := state.CloneKey(m.state.Keys.Table(record.TableDeadAge))
	if from == nil {
		from = record.AppendU64(state.CloneKey(table), uint64(max(m.state.Keys.TimeFloors[record.TableDeadAge], 0)))
	}
	keys, err := m.state.ListKeys(from, storage.PrefixEnd(table), deadAgesPerPage)
	for i := 0; i < len(keys) && err == nil; i++ {
		err = m.noteOldestDead(found, keys[i])
	}
	if len(keys) == deadAgesPerPage {
		next = append(keys[len(keys)-1], 0)
	}
	return next, err
}

func (m *View) noteOldestDead(found map[record.GroupID]OldestDead, key []byte) error {
	name, seq, ok := record.SplitSeq(key[min(15, len(key)):])
	if !ok {
		return state.Corrupt(key, "dead letter age index")
	}
	id := record.GroupID(binary.BigEndian.Uint32(key[11:]))
	if _, known := found[id]; known {
		return nil
	}
	g := m.state.Group(id)
	if g == nil {
		return nil
	}
	dead, ok, err := m.state.LoadDead(id, string(name), seq)
	if !ok || m.state.KeepsDeadLetter(g, string(name), dead.Reason) {
		return err
	}
	lane, err := m.Lane(id, name)
	x := OldestDead{AtMs: dead.AtMs}
	if lane.Blocked == seq {
		x.Blocked = string(name)
	}
	found[id] = x
	return err
}
