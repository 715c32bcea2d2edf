package applied

import (
	"errors"
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

func TestUnreadableStateGivesNoIndexAndNoEstimate(t *testing.T) {
	db := actorstest.NewState()
	s := actorstest.Must(Open(0, db, Config{}))
	key, _ := repository.RaftStateKeys(0)
	b := db.NewBatchSize(64)
	b.Set(key, []byte{0xff})
	actorstest.Equal(t, "damage", b.Commit(), nil)
	_, _, err := IndexIn(db, 0)
	actorstest.Equal(t, "the index is refused", err != nil, true)
	view := s.SpilledView(db, nil).(spilledViewReader)
	actorstest.Equal(t, "estimate", view.EstimateBytes(), 0)
	err = view.Scan(s.lower, s.upper, func(_, _ []byte) bool { return true })
	actorstest.Equal(t, "the scan reports the damage", errors.Is(err, storage.ErrCorrupt), true)
	actorstest.Equal(t, "the check reports the damage", errors.Is(actorstest.ErrOf(s.Check(db, nil)), storage.ErrCorrupt), true)
}
