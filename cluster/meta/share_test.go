package meta

import (
	"errors"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func limitGroups(t *testing.T, id namespace.ID, groups uint64) *PutAccess {
	data, err := proto.Marshal(&waystationv1.Limits{Groups: &groups})
	testkit.NoError(t, err)
	return &PutAccess{Name: id.Qualify(LimitsAccessName), Data: data}
}

func TestMetaDecidesTheLimitOnGroups(t *testing.T) {
	r := newAccessRunner(t)
	team := r.must(&CreateNamespace{Name: "a", Settings: []byte{1}}).Namespace.ID
	for _, id := range []namespace.ID{team, namespace.Default} {
		r.must(limitGroups(t, id, 2))
		first := r.must(&EnsureGroup{Name: id.Qualify("1")}).Group
		for range 2 { // a retry is no further group
			r.must(&SetGroup{Name: id.Qualify("2")})
		}
		r.wantRefusal(&EnsureGroup{Name: id.Qualify("3")}, ErrTooMany)
		r.wantRefusal(&SetGroup{Name: id.Qualify("3")}, ErrTooMany)
		testkit.Prints(t, "a group that exists", "<nil>", r.view.CheckGroupLimit(first.Name))
		r.must(&DropGroup{first.ID})
		r.must(&EnsureGroup{Name: id.Qualify("3")})
	}
}

func TestNamespaceHasAShareOfTheSchedules(t *testing.T) {
	r := newAccessRunner(t)
	r.forged = true
	a, b := r.must(&CreateNamespace{Name: "a", Settings: []byte{1}}).Namespace.ID, r.must(&CreateNamespace{Name: "b", Settings: []byte{1}}).Namespace.ID
	const size = MaxScheduleShareBytes/16 - scheduleOverhead
	fill := func(id namespace.ID, most int) int {
		for n := len(r.view.Schedules.In(id)); n < most && r.apply(&SetSchedule{Name: id.Qualify(fmt.Sprint(n)), Definition: make([]byte, size)}).Err == nil; {
			n++
		}
		return len(r.view.Schedules.In(id))
	}
	r.must(limitGroups(t, a, 1))
	testkit.Prints(t, "with limits, and without", "16 18", fill(a, 18), fill(b, 18))
	r.must(&PutAccess{Name: RequireKeysAccessName, Data: []byte{1}})
	testkit.Prints(t, "with required keys, and the default namespace", "18 20", fill(b, 20), fill(namespace.Default, 20))

	old := r.view.Schedules.Named(b.Qualify("0"))
	r.wantRefusal(&SetSchedule{Name: old.Name, ID: old.ID, Version: 1, Definition: make([]byte, size+1)}, ErrTooMany)
	r.must(&SetSchedule{Name: old.Name, ID: old.ID, Version: 1, SinceMs: 1, Definition: make([]byte, size)})
}

func TestNamespaceHasAShareOfTheProducers(t *testing.T) {
	r, c := &auditRunner{Store: memoryStore(t), t: t}, initCommand()
	c.FeatureLevel, c.Node.Features = feature.Managed, Supported()
	r.must(c)
	r.must(&CreateNamespace{Name: "a", Settings: []byte{1}})
	r.must(&CreateNamespace{Name: "b", Settings: []byte{1}})
	a, b := r.View().Namespaces[0].ID, r.View().Namespaces[1].ID
	counts := func() (list []string) {
		for _, x := range r.records(tablePrefix(tableProducerCount), tableEnd(tableProducerCount)) {
			list = append(list, dump(x))
		}
		return list
	}
	tooMany := func(id namespace.ID, name string) bool {
		result, err := r.apply(&OpenProducer{id.Qualify(name)})
		testkit.Prints(t, "error", "<nil>", err)
		return errors.Is(result.(Result).Err, ErrTooMany)
	}
	for _, name := range []string{"1", a.Qualify("1"), a.Qualify("2"), b.Qualify("1")} {
		r.must(&OpenProducer{name})
	}
	testkit.Prints(t, "below the level, as in older builds", "[]", counts())
	r.must(&RaiseFeature{feature.Keys})
	for _, name := range []string{"2", a.Qualify("3"), a.Qualify("3"), a.Qualify("4")} {
		r.must(&OpenProducer{name})
	}
	testkit.Prints(t, "the count includes older producers", "[ffff1400000001=0100000004]", counts())

	batch := r.state.NewBatch()
	for _, x := range []Record{producerCountRecord(a, MaxProducerShare-1), producerCountRecord(b, MaxProducerShare)} {
		batch.Set(x.Key, x.Value)
	}
	testkit.Prints(t, "commit", "<nil>", batch.Commit())
	r.must(limitGroups(t, a, 1))
	testkit.Prints(t, "the last, one more, a known one", "false true false", tooMany(a, "5"), tooMany(a, "6"), tooMany(a, "1"))
	testkit.Prints(t, "without limits", "false", tooMany(b, "2"))
	r.must(&PutAccess{Name: RequireKeysAccessName, Data: []byte{1}})
	testkit.Prints(t, "with required keys, and the default namespace", "true false", tooMany(b, "3"), tooMany(namespace.Default, "3"))
	r.must(&DropNamespace{ID: a})
	testkit.Prints(t, "counts after a deletion", "1", len(counts()))
}
