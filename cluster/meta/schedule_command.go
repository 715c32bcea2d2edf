package meta

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
)

const (
	kindSetSchedule      = 18
	kindDropSchedule     = 19
	kindHandOverSchedule = 20
)

// Every node holds all schedules in memory, so they are limited.
const (
	// MaxSchedules is how many schedules a namespace may have.
	MaxSchedules = 1000
	// MaxScheduleBytes limits one definition.
	MaxScheduleBytes = 96 << 10
	// MaxAllScheduleBytes limits the definitions of the whole cluster. Each counts scheduleOverhead
	// bytes more than its size.
	MaxAllScheduleBytes = 16 << 20
	scheduleOverhead    = 512
)

// ErrScheduleChanged refuses a command that expects another version of a schedule, or none.
var ErrScheduleChanged = errors.New("the schedule has changed meanwhile")

// SetSchedule creates a schedule if ID and Version are 0. Otherwise it changes the schedule that has
// this ID and Version. A retry is recognised and changes nothing.
type SetSchedule struct {
	Name       string
	ID         uint64
	Version    uint32
	SinceMs    int64
	Partition  uint16
	Definition []byte
}

// DropSchedule deletes the schedule with this name and ID. A retry changes nothing.
type DropSchedule struct {
	Name string
	ID   uint64
}

// HandOverSchedule ends the move of a schedule that has this ID and Version. The partition
// Schedule.From must have stopped publishing, and LastMs and LastLocal are its last time. In any
// other state of the schedule the command changes nothing.
type HandOverSchedule struct {
	Name      string
	ID        uint64
	Version   uint32
	LastMs    int64
	LastLocal string
}

func (c *SetSchedule) kind() uint8      { return kindSetSchedule }
func (c *DropSchedule) kind() uint8     { return kindDropSchedule }
func (c *HandOverSchedule) kind() uint8 { return kindHandOverSchedule }

func appendScheduleRef(b []byte, name string, id uint64) []byte {
	return binary.BigEndian.AppendUint64(appendName(append(b, version1), name), id)
}

func (c *SetSchedule) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(appendScheduleRef(b, c.Name, c.ID), c.Version)
	b = binary.BigEndian.AppendUint64(b, uint64(c.SinceMs))
	return appendBytes(binary.BigEndian.AppendUint16(b, c.Partition), c.Definition)
}

func (c *DropSchedule) append(b []byte) []byte { return appendScheduleRef(b, c.Name, c.ID) }

func (c *HandOverSchedule) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(appendScheduleRef(b, c.Name, c.ID), c.Version)
	return appendName(binary.BigEndian.AppendUint64(b, uint64(c.LastMs)), c.LastLocal)
}

func readSetSchedule(d *decoder) Command {
	return &SetSchedule{Name: d.name(), ID: d.Uint64(), Version: d.Uint32(), SinceMs: int64(d.Uint64()), Partition: d.Uint16(), Definition: d.bytes()}
}

func readDropSchedule(d *decoder) Command { return &DropSchedule{Name: d.name(), ID: d.Uint64()} }

func readHandOverSchedule(d *decoder) Command {
	return &HandOverSchedule{Name: d.name(), ID: d.Uint64(), Version: d.Uint32(), LastMs: int64(d.Uint64()), LastLocal: d.name()}
}

func (c *SetSchedule) validate() error {
	if len(c.Definition) > MaxScheduleBytes {
		return fmt.Errorf("%w: schedule: must be at most %d bytes", ErrInvalid, MaxScheduleBytes)
	}
	return validateScheduleName(c.Name)
}

func (c *DropSchedule) validate() error { return validateScheduleName(c.Name) }

func (c *HandOverSchedule) validate() error {
	if len(c.LastLocal) > maxName {
		return fmt.Errorf("%w: local time: must be at most %d bytes", ErrInvalid, maxName)
	}
	return validateScheduleName(c.Name)
}

func validateScheduleName(name string) error {
	if namespace.Plain(name) == "" || len(name) > maxName {
		return fmt.Errorf("%w: name of a schedule: must be 1 to %d bytes", ErrInvalid, maxName)
	}
	return nil
}

func (c *SetSchedule) apply(v *View, at ApplyContext) ApplyEffects {
	if err := v.checkNamespace(c.Name); err != nil {
		return refused(v, err)
	}
	var s Schedule
	if old := v.Schedules.Named(c.Name); old != nil {
		s = *old
	}
	switch {
	case s.Version == c.Version+1 && (c.ID == 0 || c.ID == s.ID) && s.SinceMs == c.SinceMs && slices.Equal(s.Definition, c.Definition):
		return unchanged(v, Result{Epoch: v.Schedules.Revision}) // a retry of a command that was already applied
	case s.ID != c.ID || s.Version != c.Version:
		return refused(v, ErrScheduleChanged)
	case c.Partition >= uint16(v.Cluster.Layout().End()):
		return refused(v, fmt.Errorf("%w: there is no partition %d", ErrInvalid, c.Partition))
	}
	if err := cmp.Or(v.checkScheduleShare(c), c.checkRoom(&v.Schedules)); err != nil {
		return refused(v, err)
	}
	ch := newStateChange(v, at)
	revision := ch.next.Schedules.raiseRevision(ch)
	if s.ID == 0 {
		s.ID, s.Name = revision, c.Name
	} else if !s.Moving && (s.Partition != c.Partition || v.Cluster.Layout().IsRetired(partition.ID(c.Partition))) {
		// A sender that does not know of a split yet may have moved the schedule from one child to the other.
		s.Moving, s.From = true, s.Partition
	}
	s.Version, s.SinceMs, s.Partition, s.Definition = s.Version+1, c.SinceMs, c.Partition, slices.Clone(c.Definition)
	ch.next.Schedules.List = slices.Clone(v.Schedules.List)
	ch.next.Schedules.put(ch, &s)
	ch.logOperation("schedule %s set to version %d", v.DisplayName(c.Name), s.Version)
	return ch.finish(Result{Epoch: revision})
}

// checkRoom returns an error if c would exceed a limit.
func (c *SetSchedule) checkRoom(s *Schedules) error {
	if c.ID == 0 && len(s.In(namespace.Of(c.Name))) >= MaxSchedules {
		return fmt.Errorf("%w schedules: a namespace may have %d", ErrTooMany, MaxSchedules)
	}
	total := len(c.Definition) + scheduleOverhead
	for _, x := range s.List {
		if x.Name != c.Name {
			total += len(x.Definition) + scheduleOverhead
		}
	}
	if total > MaxAllScheduleBytes {
		return fmt.Errorf("%w schedules: those of a cluster may have %d MiB together", ErrTooMany, MaxAllScheduleBytes>>20)
	}
	return nil
}

func (c *DropSchedule) apply(v *View, at ApplyContext) ApplyEffects {
	s := v.Schedules.Named(c.Name)
	if s == nil || s.ID != c.ID {
		return unchanged(v, Result{Epoch: v.Schedules.Revision})
	}
	ch := newStateChange(v, at)
	ch.next.Schedules.drop(ch, func(x *Schedule) bool { return x == s })
	ch.logOperation("schedule %s deleted", v.DisplayName(c.Name))
	return ch.finish(Result{Epoch: ch.next.Schedules.Revision})
}

func (c *HandOverSchedule) apply(v *View, at ApplyContext) ApplyEffects {
	old := v.Schedules.Named(c.Name)
	if old == nil || old.ID != c.ID || old.Version != c.Version || !old.Moving {
		return unchanged(v, Result{})
	}
	s := *old
	s.Moving, s.From = false, 0
	if c.LastMs > s.LastMs {
		s.LastMs, s.LastLocal = c.LastMs, c.LastLocal
	}
	ch := newStateChange(v, at)
	ch.next.Schedules.raiseRevision(ch)
	ch.next.Schedules.List = slices.Clone(v.Schedules.List)
	ch.next.Schedules.put(ch, &s)
	return ch.finish(Result{})
}

// SetSchedule creates or changes a schedule, and returns a revision that has the change. It refuses
// with ErrScheduleChanged, ErrTooMany or ErrFeature.
func (c *Calls) SetSchedule(ctx context.Context, s SetSchedule) (revision uint64, err error) {
	return c.changeSchedules(ctx, &s)
}

// DropSchedule deletes a schedule, and returns a revision without it.
func (c *Calls) DropSchedule(ctx context.Context, s DropSchedule) (revision uint64, err error) {
	return c.changeSchedules(ctx, &s)
}

// HandOverSchedule lets the new partition of a moving schedule publish.
func (c *Calls) HandOverSchedule(ctx context.Context, s HandOverSchedule) error {
	_, err := c.changeSchedules(ctx, &s)
	return err
}

func (c *Calls) changeSchedules(ctx context.Context, cmd Command) (revision uint64, err error) {
	r, err := c.call(ctx, "", cmd, func(v *View, r *Result) bool { return v.Schedules.Revision >= r.Epoch })
	return r.Epoch, err
}
