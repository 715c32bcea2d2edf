package delivery

import (
	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/maintenance"
	"github.com/waystation/waystation/actors/repository"
)

func (pl *partitionLeader) room() maintenance.Room {
	if room := pl.service.cfg.Room; room != nil {
		return room(pl.id)
	}
	return maintenance.Ample
}

// skipExpiredIfNoRoom is called after a grant has turned expired packets into dead letters. The workers of an expired backlog would
// fill the disk in this way. So the group's lanes that begin with an expired packet wait, like the scheduler's expiry. Letting them
// use more of the reserve left too little room to delete the dead letters again.
func (pl *partitionLeader) skipExpiredIfNoRoom(w *readyWindow) {
	if w != nil && pl.room() != maintenance.Ample {
		w.outOfRoom.Store(true)
		pl.outOfRoom.Store(true)
	}
}

// waitsForRoom reports whether a lane must be skipped. After an error it is not, so that its grant reports the error.
func (w *readyWindow) waitsForRoom(m *repository.View, repo string, nowMs int64) bool {
	if !w.outOfRoom.Load() {
		return false
	}
	expired, err := m.StartsExpired(w.g.id, nocopy.Bytes(repo), nowMs)
	return expired && err == nil
}

// lacksRoomFor reports whether a described lane waits for room, by the rules of maintenance.Room.
func (pl *partitionLeader) lacksRoomFor(f *diagnosis.Facts) (expired bool) {
	room := pl.room()
	if f.Lane.AwaitsWalk {
		return room == maintenance.Exhausted
	}
	if room < maintenance.Short || room == maintenance.Short && f.Group.OnExpiry == repository.ExpiryDelete {
		return false
	}
	_ = pl.partition.View(func(m *repository.View) (err error) { // the lane was just read, so an error has been reported
		expired, err = m.StartsExpired(f.Group.ID, nocopy.Bytes(f.Repo), f.NowMs)
		return err
	})
	return expired
}

// resumeGrantsIfRoom brings the skipped lanes back once there is room. While room is tight, it does so once in each interval
// of maintenance, so that grants make dead letters no faster than the scheduler does.
func (pl *partitionLeader) resumeGrantsIfRoom() {
	if !pl.outOfRoom.Load() {
		return
	}
	room, now := pl.room(), pl.service.mono()
	if room >= maintenance.Short || room == maintenance.Tight && now-pl.grantsResumedAt < pl.service.cfg.MaintainEvery {
		return
	}
	pl.grantsResumedAt = now
	pl.mu.Lock()
	defer pl.mu.Unlock()
	pl.outOfRoom.Store(false)
	for _, w := range pl.windows {
		w.stopSkipping(pl.service.cfg.NowMs())
	}
	pl.wake()
}

// stopSkipping makes the window read the skipped lanes again.
func (w *readyWindow) stopSkipping(nowMs int64) {
	if w.outOfRoom.Swap(false) {
		w.change(func() {
			w.Rewind()
			w.WakeAt(nowMs)
		})
	}
}
