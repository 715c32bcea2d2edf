package query

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func TestBacklogIsFullWhenAnAveragePacketDoesNotFit(t *testing.T) {
	h, p, _ := newStubHandler(4)
	p.publish(3, 10, 0)
	for i, c := range []struct {
		packets, bytes uint64
		full           bool
	}{{4, 40, false}, {3, 40, true}, {4, 39, true}, {2, 40, true}, {4, 99, false}} {
		cfg := repository.DefaultConfig()
		cfg.Version, cfg.BacklogPackets, cfg.BacklogBytes = uint64(i+2), c.packets, c.bytes
		p.apply(func(e *repository.EntryBuilder) { e.AddConfigure(&cfg) })
		info := testkit.Must(h.Repository(t.Context(), "r"))
		testkit.Equal(t, fmt.Sprintf("%+v", c), []any{info.Full, info.Partition}, []any{c.full, uint32(3)})
	}
}

func TestLongCountEndsWithAnErrorItsContextOrItsTime(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addDeadLetters(3 * recordsPerView)
	c := testkit.Must(h.Repository(t.Context(), "r")).Groups[0]
	testkit.Equal(t, "complete", []any{c.DeadLetters, c.DeadLettersCapped, c.WaitingCapped}, []any{uint64(3 * recordsPerView), false, false})

	p.views, p.onView = 0, func(n int) error { return map[int]error{2: storage.ErrUnavailable}[n] }
	testkit.Equal(t, "failed read", actorstest.CodeOf(testkit.ErrorOf(h.Repository(t.Context(), "r"))), refuse.CodeInternal)

	ctx, cancel := context.WithCancel(t.Context())
	p.onView = func(int) error { cancel(); return nil }
	testkit.Equal(t, "cancelled", testkit.ErrorOf(h.Repository(ctx, "r")), context.Canceled)

	p.views, h.cfg.Mono = 0, func() time.Duration { return time.Duration(p.views) * maxCountTime }
	c = testkit.Must(h.Repository(t.Context(), "r")).Groups[0]
	testkit.Equal(t, "out of time", []any{p.views, c.DeadLettersCapped, c.DeadLetters < 3*recordsPerView}, []any{2, true, true})
}

func TestManyGroupsAreReadInSeveralViews(t *testing.T) {
	const groups = 2*groupsPerView + 1
	h, p, _ := newStubHandler(1)
	for id := repository.GroupID(2); id <= groups; id++ {
		p.addGroup(id)
	}
	p.publish(3, 10, 0)
	p.settle(repository.Settle{Through: 1})
	var described []string
	h.delivery = stubDelivery{describe: func(lanes []diagnosis.Facts) {
		testkit.Equal(t, "views for the lanes", p.views, 3)
		for i := range lanes {
			described = append(described, lanes[i].Repo+" "+lanes[i].Group.Name)
		}
	}}
	info := testkit.Must(h.Repository(t.Context(), "r"))
	testkit.Equal(t, "head, groups, described lanes", []int{int(info.Head), len(info.Groups), len(described)}, []int{3, groups, groups})
	for i, c := range info.Groups {
		waiting := uint64(3)
		if c.Group == "g" {
			waiting = 2
		}
		testkit.Equal(t, "lane, waiting, capped", []any{described[i], c.Waiting, c.WaitingCapped}, []any{"r " + c.Group, waiting, false})
	}
	for failing := 1; failing <= 3; failing++ {
		p.views, p.onView = 0, func(n int) error { return map[int]error{failing: storage.ErrUnavailable}[n] }
		testkit.Equal(t, fmt.Sprint("view ", failing, " fails"), actorstest.CodeOf(testkit.ErrorOf(h.Repository(t.Context(), "r"))), refuse.CodeInternal)
	}
}

func TestUnfinishedCountOfWaitingPacketsIsMarked(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addGroup(2) // it keeps the packet that the first group settles
	p.publish(1, 1, 0)
	p.publishTo("r", repository.PublishPacket{Raw: []byte("x"), Priority: repository.PriorityLow}) // without this gap, nothing must be read
	for range 3 * recordsPerView / 2 {
		p.publish(1, 1, 0)
	}
	p.settle(repository.Settle{Through: 1})
	p.views, h.cfg.Mono = 0, func() time.Duration { return time.Duration(p.views) * maxCountTime }
	c := testkit.Must(h.Repository(t.Context(), "r")).Groups[0]
	testkit.Equal(t, "capped, incomplete", []bool{c.WaitingCapped, c.Waiting <= 3*recordsPerView/2}, []bool{true, true})
}
