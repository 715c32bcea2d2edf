package view

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
)

// ScheduleRevision returns the revision below which the partition refuses scheduled packets.
func (m *View) ScheduleRevision() (uint64, error) {
	return m.state.GetIndex(m.state.Keys.Table(record.TableScheduleRevision))
}

// ScheduleTime returns the last time that a schedule has published in this partition.
func (m *View) ScheduleTime(id uint64) (record.ScheduleTime, error) {
	key := m.state.Keys.ScheduleTime(id)
	v, ok, err := m.state.Get(key)
	if err != nil || !ok {
		return record.ScheduleTime{}, err
	}
	d := decode.New(v)
	if version, at := d.Byte(), record.ReadScheduleTime(&d); version == record.Version1 && d.Err() == nil {
		return at, nil
	}
	return record.ScheduleTime{}, state.Corrupt(key, "unreadable time of a schedule")
}

// ScheduleIDs lists the schedules that have a last time in this partition, in ascending order.
func (m *View) ScheduleIDs() (ids []uint64, err error) {
	err = m.state.ScanTable(record.TableScheduleTime, func(k, _ []byte) error {
		id, err := record.DecodeIndex(k[3:])
		if err != nil {
			return state.Corrupt(k, err.Error())
		}
		ids = append(ids, id)
		return nil
	})
	return ids, err
}
