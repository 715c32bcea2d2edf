package meta

import (
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
)

func newScheduleRunner(t *testing.T) *commandRunner {
	r, c := newRunner(t), initCommand()
	c.FeatureLevel, c.Node.Features = feature.Managed, Supported()
	r.must(c)
	return r
}

func TestScheduleIsChangedByVersion(t *testing.T) {
	r := newScheduleRunner(t)
	create := &SetSchedule{Name: "n", SinceMs: 5, Definition: []byte("a")}
	id := r.must(create).Epoch
	testkit.Prints(t, "a retry", "true 1", r.must(create).Epoch == id, r.view.Schedules.Named("n").Version)
	for _, c := range []*SetSchedule{{Name: "n", SinceMs: 6, Definition: []byte("a")}, {Name: "n", ID: id, Version: 2}, {Name: "n", ID: id + 1, Version: 1}, {Name: "x", ID: id, Version: 1}} {
		testkit.Prints(t, fmt.Sprint(c), "true", errors.Is(r.apply(c).Err, ErrScheduleChanged))
	}
	changed := r.must(&SetSchedule{Name: "n", ID: id, Version: 1, Definition: []byte("b")}).Epoch
	dropped := r.must(&DropSchedule{"n", id}).Epoch
	again := r.must(create).Epoch
	r.must(&DropSchedule{"n", id})
	testkit.Prints(t, "revisions grow, and a repeated drop spares the new schedule", "true true", id < changed && changed < dropped && dropped < again, r.view.Schedules.Named("n").ID == again)
}

func TestMovedScheduleWaitsForItsFirstPartition(t *testing.T) {
	r := newScheduleRunner(t)
	id := r.must(&SetSchedule{Name: "n", Partition: 1, Definition: []byte("a")}).Epoch
	state := func() string {
		s := r.view.Schedules.Named("n")
		return fmt.Sprint(s.Partition, s.Moving, s.From, s.LastMs)
	}
	r.must(&SetSchedule{Name: "n", ID: id, Version: 1, Partition: 2, Definition: []byte("b")})
	r.must(&SetSchedule{Name: "n", ID: id, Version: 2, Partition: 3, Definition: []byte("c")})
	r.must(&HandOverSchedule{"n", id, 2, 50, "L"})
	testkit.Prints(t, "after an outdated handover", "3 true 1 0", state())
	r.must(&HandOverSchedule{"n", id, 3, 60, "L"})
	testkit.Prints(t, "handed over", "3 false 0 60", state())
	r.must(&SetSchedule{Name: "n", ID: id, Version: 3, Partition: 1, Definition: []byte("d")})
	r.must(&HandOverSchedule{"n", id, 4, 0, ""})
	testkit.Prints(t, "a partition that never published", "1 false 0 60", state())
}

func TestScheduleLimits(t *testing.T) {
	old := newRunner(t)
	old.must(initCommand())
	testkit.Prints(t, "below the level", "true", errors.Is(old.apply(&SetSchedule{Name: "n"}).Err, ErrFeature))
	for size, want := range map[int]int{1: MaxSchedules, MaxScheduleBytes: 169, MaxScheduleBytes + 1: 0} {
		r := newScheduleRunner(t)
		r.forged = true
		for i := 0; i <= MaxSchedules && r.apply(&SetSchedule{Name: fmt.Sprint(i), Definition: make([]byte, size)}).Err == nil; {
			i++
		}
		testkit.Prints(t, fmt.Sprint("schedules of size ", size), fmt.Sprint(want), len(r.view.Schedules.List))
	}
}

func TestSchedulesGoWithTheirNamespace(t *testing.T) {
	r := newScheduleRunner(t)
	a, b := r.must(&CreateNamespace{Name: "a", Settings: []byte{1}}).Namespace.ID, r.must(&CreateNamespace{Name: "b", Settings: []byte{1}}).Namespace.ID
	for _, ns := range []namespace.ID{b, a, namespace.Default} {
		r.must(&SetSchedule{Name: ns.Qualify("n"), Definition: []byte("x")})
	}
	before := r.view.Schedules.Revision
	r.must(&DropNamespace{ID: a})
	s := &r.view.Schedules
	testkit.Prints(t, "left", "1 0 1 true", len(s.In(namespace.Default)), len(s.In(a)), len(s.In(b)), s.Revision > before)
	testkit.Prints(t, "a late creation", "true", errors.Is(r.apply(&SetSchedule{Name: a.Qualify("n")}).Err, ErrNoNamespace))
}

func TestRebootstrapKeepsSchedules(t *testing.T) {
	r := newScheduleRunner(t)
	revision := r.must(&SetSchedule{Name: "n", Definition: []byte("x")}).Epoch
	next, _ := refounded(t, r, RebootstrapOptions{Cluster: ClusterID{7}, Node: node(2, 1, 12)})
	kept, skipped := scheduleRecord(r.view.Schedules.Named("n")), numberRecord(tablePrefix(tableScheduleRevision), revision+revisionGap)
	testkit.Prints(t, "records", fmt.Sprintf("%v %v", kept.Value, skipped.Value), next.stored[string(kept.Key)], next.stored[string(skipped.Key)])

	r.nowMs = 1 << 40 // a copy without a revision still assigns new ids
	testkit.Prints(t, "id", "true", r.must(&SetSchedule{Name: "m", Definition: []byte("x")}).Epoch > 1<<40)
}

func TestGoldenSchedules(t *testing.T) {
	const ref = "01016e" + "0000000000000002"
	for want, c := range map[string]Command{
		"12" + ref + "00000003" + "0000000000000004" + "0005" + "0000000106": &SetSchedule{"n", 2, 3, 4, 5, []byte{6}},
		"13" + ref: &DropSchedule{"n", 2},
		"14" + ref + "00000003" + "0000000000000004" + "014c": &HandOverSchedule{"n", 2, 3, 4, "L"},
	} {
		read, err := decodeCommand(c.kind(), c.append(nil))
		testkit.Prints(t, "command", want+" true <nil>", hex.EncodeToString(c.append([]byte{c.kind()})), reflect.DeepEqual(read, c), err)
	}
	testkit.Prints(t, "schedule", "ffff0b6e=01"+"0000000000000002"+"00000003"+"0000000000000004"+"0005"+"01"+"0007"+"0000000000000008"+"014c"+"0000000106",
		dump(scheduleRecord(&Schedule{2, "n", 3, []byte{6}, 4, 5, true, 7, 8, "L"})))
	testkit.Prints(t, "revision", "ffff0c=010000000000000009", dump(numberRecord(tablePrefix(tableScheduleRevision), 9)))
}
