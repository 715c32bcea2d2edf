package repository

import (
	"encoding/binary"
	"fmt"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/invariant"
)

// A partition knows two things about schedules: the last published time of each one, and the highest
// revision of the cluster's schedules that it has seen. The definitions are in meta, whose revision
// grows with every change. A command carries the revision from which its leader built it, and is
// refused if that is older than the partition's. So one number keeps out every outdated definition,
// and a deleted schedule needs no tombstone.

// MaxDroppedSchedules limits the schedules of one AddSyncSchedules.
const MaxDroppedSchedules = 1024

// Scheduled is the packet of one schedule for one time.
type Scheduled struct {
	ID       uint64 // of the schedule; never reused
	Revision uint64
	Time     ScheduleTime
	Repo     []byte // stored name
	Packet   PublishPacket
}

// ScheduledResult is the outcome of a Scheduled. Code is OK if the packet was accepted, Duplicate if
// its time or its packet id was published before, Stale if the revision is outdated, or else the
// refusal of the packet.
type ScheduledResult struct {
	ID   uint64
	Seq  Seq
	Code Code
}

// AddScheduled adds a command that publishes a schedule's packet, unless the schedule has already run for the same or a later time.
func (e *EntryBuilder) AddScheduled(s *Scheduled) {
	e.beginCommand(cmdScheduled)
	e.b = s.Time.Append(binary.AppendUvarint(binary.AppendUvarint(e.b, s.ID), s.Revision))
	e.BeginRepo(s.Repo)
	e.AddPacket(&s.Packet)
	e.EndRepo()
	e.endCommand()
}

// AddSyncSchedules adds a command that raises the partition's schedule revision, and deletes the ScheduleTime records of the dropped
// schedules. Apply ignores the command if the partition's revision is higher.
func (e *EntryBuilder) AddSyncSchedules(revision uint64, dropped []uint64) {
	e.addNumbers(cmdSyncSchedules, append([]uint64{revision}, dropped...)...)
}

// readScheduledHeader reads the header of a scheduled command. The rest of the command is a publish body with one packet.
func readScheduledHeader(d *decode.Decoder) (id, revision uint64, at ScheduleTime) {
	return d.Uvarint(), d.Uvarint(), record.ReadScheduleTime(d)
}

// applyScheduled stores a schedule's time together with its packet. If the packet is refused, the
// time is not stored, so the leader can try again.
func (m *Machine) applyScheduled(body []byte, off int) error {
	d := decode.New(body)
	id, revision, at := readScheduledHeader(&d)
	if d.Err() != nil {
		return fmt.Errorf("decode scheduled packet: %w", d.Err())
	}
	current, err := m.raiseScheduleRevision(revision)
	if err != nil {
		return err
	}
	last, err := m.ScheduleTime(id)
	if err != nil {
		return err
	}
	res := PublishResult{Code: Stale}
	if current && at.AtMs <= last.AtMs {
		res.Code = Duplicate
	} else if current {
		if res, err = m.publishOne(d.Rest(), off+d.Offset(), bySender); err != nil {
			return err
		}
		if res.Code == Conflict { // the id names the schedule and the time, so the first packet wins
			res.Code = Duplicate
		}
		if res.Code == OK || res.Code == Duplicate {
			if invariant.Broken(invariant.ScheduleApart) {
				m.delayScheduleTime(id, at)
			} else {
				m.storeScheduleTime(id, at)
			}
		}
	}
	m.eff.Results.Scheduled = append(m.eff.Results.Scheduled, ScheduledResult{id, res.Seq, res.Code})
	return nil
}

func (m *Machine) storeScheduleTime(id uint64, at ScheduleTime) {
	m.vbuf = at.Append(append(m.vbuf[:0], record.Version1))
	m.eff.set(m.state.Keys.ScheduleTime(id), m.vbuf)
}

// publishOne applies the body of a publish command with one packet. It keeps the result out of
// Results.Publish, which the partition loop matches to its own packets by index.
func (m *Machine) publishOne(body []byte, off int, by publisher) (PublishResult, error) {
	results := &m.eff.Results
	n := len(results.Publish)
	if err := m.applyPublish(body, off, by, nil); err != nil {
		return PublishResult{}, err
	}
	if len(results.Publish) != n+1 {
		return PublishResult{}, fmt.Errorf("decode publish: %d packets instead of 1", len(results.Publish)-n)
	}
	res := results.Publish[n]
	results.Publish = results.Publish[:n]
	return res, nil
}

func (m *Machine) applySyncSchedules(body []byte) error {
	d := decode.New(body)
	current, err := m.raiseScheduleRevision(d.Uvarint())
	for n := 0; current && d.More() && n < MaxDroppedSchedules; n++ {
		m.eff.delete(m.state.Keys.ScheduleTime(d.Uvarint()))
	}
	if d.Err() != nil {
		return fmt.Errorf("decode sync of schedules: %w", d.Err())
	}
	return err
}

// raiseScheduleRevision stores a higher revision. current is false for a lower one.
func (m *Machine) raiseScheduleRevision(revision uint64) (current bool, err error) {
	have, err := m.ScheduleRevision()
	if err != nil || revision < have {
		return false, err
	}
	if revision > have {
		m.vbuf = record.AppendU64(m.vbuf[:0], revision)
		m.eff.set(m.state.Keys.Table(record.TableScheduleRevision), m.vbuf)
	}
	return true, nil
}
