package meta

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
)

func newAccessRunner(t *testing.T) *commandRunner {
	r, c := newRunner(t), initCommand()
	c.FeatureLevel, c.Node.Features = feature.Keys, Supported()
	r.must(c)
	return r
}

func TestGoldenAccess(t *testing.T) {
	for want, c := range map[string]Command{
		"15" + "01016e" + "0000000000000002" + "00000003" + "01" + "0000000106": &PutAccess{"n", 2, 3, true, []byte{6}},
		"16" + "01" + "0001" + "016e" + "0000000000000002" + "0000000000000003": &NoteAccessUse{[]AccessUse{{"n", 2, 3}}},
	} {
		testkit.Prints(t, "command", want, hex.EncodeToString(c.append([]byte{c.kind()})))
	}
	testkit.Prints(t, "record", "ffff0d6e=01"+"0000000000000002"+"00000003"+"0000000000000004"+"0000000106", dump(accessRecord(&AccessRecord{"n", 2, 3, 4, []byte{6}})))
	testkit.Prints(t, "revision", "ffff0e=010000000000000009", dump(numberRecord(tablePrefix(tableAccessRevision), 9)))
}

// A build of level 8 could not read the records.
func TestAccessAndAuditNeedTheirLevel(t *testing.T) {
	r := newScheduleRunner(t)
	for _, c := range []Command{&PutAccess{Name: "k", Data: []byte{1}}, &NoteAccessUse{}, &AppendAudit{Records: []AuditRecord{{Data: []byte{1}}}}} {
		testkit.Prints(t, fmt.Sprintf("%T", c), "true", errors.Is(r.apply(c).Err, ErrFeature))
	}
	r.must(&DropNamespace{r.newNamespace("a")})
	for key := range r.stored {
		if table := key[2]; table == tableAccess || table == tableAccessRevision || table >= tableAudit {
			t.Errorf("level 8 has written the key %x", key)
		}
	}
}

func TestOversizedAccessAndAuditCommandsAreRefused(t *testing.T) {
	r := newAccessRunner(t)
	long := strings.Repeat("n", maxName+1)
	for i, c := range []Command{
		&PutAccess{Data: []byte{1}}, &PutAccess{Name: long, Data: []byte{1}}, &PutAccess{Name: "k", Data: make([]byte, maxSettings+1)},
		&NoteAccessUse{make([]AccessUse, MaxAccessUses+1)}, &NoteAccessUse{[]AccessUse{{Name: long}}},
		&AppendAudit{Records: make([]AuditRecord, MaxAuditBatch+1)}, &AppendAudit{Records: []AuditRecord{{Data: make([]byte, MaxAuditRecordBytes+1)}}},
	} {
		testkit.Prints(t, fmt.Sprint("command ", i), "true", errors.Is(r.apply(c).Err, ErrInvalid))
	}
}

// The runner also reads each view back from the stored records.
func TestAccessRecordIsChangedByVersion(t *testing.T) {
	r := newAccessRunner(t)
	state := func() string {
		x := r.view.Access.Named("k")
		return fmt.Sprintf("%d %s", x.Version, x.Data)
	}
	twice := func(c *PutAccess) uint64 {
		revision, view := r.must(c).Epoch, r.view
		testkit.Prints(t, fmt.Sprint("a retry of ", c), "true true", r.must(c).Epoch == revision, r.view == view)
		return revision
	}
	id := twice(&PutAccess{Name: "k", Data: []byte("a")})
	for _, c := range []*PutAccess{
		{"k", 0, 0, false, []byte("b")}, {"k", id, 2, false, []byte("b")}, {"k", id + 1, 1, false, []byte("b")}, {"x", id, 1, false, []byte("b")}, {"k", id, 2, false, nil},
	} {
		testkit.Prints(t, fmt.Sprint(c), "true 1 a", errors.Is(r.apply(c).Err, ErrAccessChanged), state())
	}
	changed := twice(&PutAccess{"k", id, 1, false, []byte("b")})
	testkit.Prints(t, "changed", "true 2 b", r.view.Access.Named("k").ID == id, state())
	renewed := twice(&PutAccess{"k", id, 2, true, []byte("c")})
	testkit.Prints(t, "with a new id", "true 1 c", r.view.Access.Named("k").ID == renewed, state())
	drop := &PutAccess{Name: "k", ID: renewed, Version: 1}
	dropped := twice(drop)
	again := twice(&PutAccess{Name: "k", Data: []byte("d")})
	testkit.Prints(t, "a late deletion", "true 1 d", errors.Is(r.apply(drop).Err, ErrAccessChanged), state())
	testkit.Prints(t, "revisions grow", "true", id < changed && changed < renewed && renewed < dropped && dropped < again)
}

func TestLastUseOnlyRises(t *testing.T) {
	r := newAccessRunner(t)
	id := r.must(&PutAccess{Name: "k", Data: []byte("a")}).Epoch
	r.must(&NoteAccessUse{[]AccessUse{{"k", id, 50}, {"k", id, 40}, {"k", id + 1, 60}, {"gone", id, 70}}})
	r.must(&NoteAccessUse{[]AccessUse{{"k", id, 45}}})
	testkit.Prints(t, "use, version, revision", "50 1 true", r.view.Access.Named("k").UsedMs, r.view.Access.Named("k").Version, r.view.Access.Revision == id)
	r.must(&PutAccess{"k", id, 1, false, []byte("b")})
	testkit.Prints(t, "after a change", "50", r.view.Access.Named("k").UsedMs)
	r.must(&PutAccess{"k", id, 2, true, []byte("c")})
	testkit.Prints(t, "with a new id", "0", r.view.Access.Named("k").UsedMs)
}

// fillWithKeys adds keys to a namespace until one is refused, and returns their number.
func (r *commandRunner) fillWithKeys(id namespace.ID, size int) (n int) {
	for ; n <= MaxAccessRecords; n++ {
		if err := r.apply(&PutAccess{Name: id.Qualify(fmt.Sprint("key ", n)), Data: make([]byte, size)}).Err; err != nil {
			testkit.Prints(r.t, "refusal", "true", errors.Is(err, ErrTooMany))
			break
		}
	}
	return n
}

func TestFullNamespaceRefusesOnlyItsOwnNewKeys(t *testing.T) {
	for size, want := range map[int]int{1: MaxAccessRecords, maxSettings: MaxAccessBytes / maxSettings} {
		r := newAccessRunner(t)
		r.forged = true
		other := r.newNamespace("other")
		testkit.Prints(t, fmt.Sprint("keys of size ", size), fmt.Sprint(want), r.fillWithKeys(namespace.Default, size))
		first := r.view.Access.Named("key 0")
		r.must(&PutAccess{first.Name, first.ID, 1, false, append(make([]byte, size-1), 1)})
		for _, name := range []string{LimitsAccessName, ClusterAccessPrefix + "key k", other.Qualify("key k")} {
			r.must(&PutAccess{Name: name, Data: []byte{1}})
		}
	}
}

func TestFullClusterStillTakesItsOwnRecordsAndLimits(t *testing.T) {
	r := newAccessRunner(t)
	r.forged = true
	id, data := r.newNamespace("a"), make([]byte, maxSettings-accessOverhead)
	for i := range MaxAllAccessBytes/maxSettings - 1 {
		r.view.Access.List = append(r.view.Access.List, &AccessRecord{Name: fmt.Sprintf("key %04d", i), Data: data})
	}
	testkit.Prints(t, "keys that fit", "1", r.fillWithKeys(id, len(data)))
	r.must(&PutAccess{Name: ClusterAccessPrefix + "key k", Data: []byte{1}})
	r.must(&PutAccess{Name: id.Qualify(LimitsAccessName), Data: []byte{1}})
}

func TestAccessRecordsAreDeletedWithTheirNamespace(t *testing.T) {
	r := newAccessRunner(t)
	a, b := r.newNamespace("a"), r.newNamespace("b")
	for _, id := range []namespace.ID{b, a, namespace.Default} {
		r.must(&PutAccess{Name: id.Qualify("key k"), Data: []byte("x")})
		r.must(&PutAccess{Name: id.Qualify(LimitsAccessName), Data: []byte("x")})
	}
	before := r.view.Access.Revision
	r.must(&DropNamespace{a})
	x := &r.view.Access
	testkit.Prints(t, "left", "2 0 2 true", len(x.In(namespace.Default)), len(x.In(a)), len(x.In(b)), x.Revision > before)
	testkit.Prints(t, "a late creation", "true", errors.Is(r.apply(&PutAccess{Name: a.Qualify("key k"), Data: []byte("x")}).Err, ErrNoNamespace))
}

func TestRebootstrapKeepsAccessRecords(t *testing.T) {
	r := newAccessRunner(t)
	id := r.newNamespace("a")
	revision := r.must(&PutAccess{Name: id.Qualify("key k"), Data: []byte("x")}).Epoch
	_, made := refounded(t, r, RebootstrapOptions{Cluster: ClusterID{7}, Node: node(2, 1, 12)})
	s := memoryStore(t)
	putRecords(t, s, made.Records...)
	testkit.Prints(t, "reload", "<nil>", s.Installed())
	want, got := fmt.Sprint(r.view.Access.List[0]), s.View().Access
	testkit.Prints(t, "kept, and listed for review", want+" "+want+" a", got.List[0], made.Access[0], made.NamespaceNames[id])
	testkit.Prints(t, "revision, level", fmt.Sprint(revision+revisionGap, feature.Keys), got.Revision, s.View().Cluster.FeatureLevel)
}

func TestDescribeOmitsTheDataOfAnAccessRecord(t *testing.T) {
	text, err := Describe(entryOf(&PutAccess{Name: "key hook", Data: []byte("secret")}, 6, 6).Data)
	testkit.Prints(t, "text", "PutAccess {Name:key hook} <nil>", text, err)
}
