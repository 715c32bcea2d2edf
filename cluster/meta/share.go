package meta

import (
	"encoding/binary"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/storage"
)

const tableProducerCount = 20

// A namespace's share of MaxProducers and of MaxAllScheduleBytes, if it is held to one: see hasShare.
const (
	MaxProducerShare      = 50_000
	MaxScheduleShareBytes = 1 << 20
)

// hasShare reports whether a namespace may use only a limited share of the tables that are common to all namespaces. A namespace
// is restricted if it has limits or if keys are required. The default namespace is never restricted.
func (v *View) hasShare(id namespace.ID) bool {
	return id != namespace.Default && (v.Access.Named(RequireKeysAccessName) != nil || v.Access.Named(id.Qualify(LimitsAccessName)) != nil)
}

// CheckGroupLimit returns ErrTooMany if a group with this stored name would be new, and its namespace's
// own limits allow no further group.
func (v *View) CheckGroupLimit(name string) error {
	id := namespace.Of(name)
	record := v.Access.Named(id.Qualify(LimitsAccessName))
	var limits waystationv1.Limits
	if _, exists := v.Group(name); !exists && record != nil && proto.Unmarshal(record.Data, &limits) == nil {
		if limit := limits.GetGroups(); limit != 0 && uint64(len(v.groupPositions(id))) >= limit {
			return fmt.Errorf("%w groups: the namespace is at its limit of %d groups: delete one, or ask for `namespace set --max-groups`", ErrTooMany, limit)
		}
	}
	return nil
}

// checkScheduleShare returns ErrTooMany if c would take its namespace beyond its share. A namespace that
// has more from earlier times can still make every change that needs no more room.
func (v *View) checkScheduleShare(c *SetSchedule) error {
	id := namespace.Of(c.Name)
	if !v.hasShare(id) {
		return nil
	}
	total, growth := 0, len(c.Definition)+scheduleOverhead
	for _, x := range v.Schedules.In(id) {
		size := len(x.Definition) + scheduleOverhead
		if total += size; x.Name == c.Name {
			growth -= size
		}
	}
	if growth > 0 && total+growth > MaxScheduleShareBytes {
		return fmt.Errorf("%w schedules: those of a namespace may have %d MiB together", ErrTooMany, MaxScheduleShareBytes>>20)
	}
	return nil
}

// countsProducers reports whether a namespace's new producers are counted. They are also counted while the
// namespace has no share, so that its count stays right.
func (v *View) countsProducers(id namespace.ID) bool {
	return id != namespace.Default && !v.replaysUncountedProducers()
}

func producerCountKey(id namespace.ID) []byte {
	return binary.BigEndian.AppendUint32(tablePrefix(tableProducerCount), uint32(id))
}

func producerCountRecord(id namespace.ID, count uint32) Record {
	return Record{producerCountKey(id), binary.BigEndian.AppendUint32([]byte{version1}, count)}
}

// readProducerCount returns the number of a namespace's producers, which is exact below MaxProducerShare.
// The record is missing after an update or a Rebootstrap, and the producers are then counted one by one.
func readProducerCount(r storage.Reader, id namespace.ID) (uint32, error) {
	count, found, err := readValue(r, producerCountKey(id), "count of producers", (*decoder).Uint32)
	if found || err != nil {
		return count, err
	}
	err = r.Scan(producerKey(id.Qualify("")), producerKey((id + 1).Qualify("")), func(_, _ []byte) bool {
		count++
		return count < MaxProducerShare
	})
	return count, err
}
