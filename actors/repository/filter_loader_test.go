package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/testkit"
)

// loadFilters loads all filters at once.
func (r *testReplica) loadFilters() {
	r.lesson = r.m.NextFilterLoader()
	for r.lesson != nil {
		r.loadFilterStep()
		if r.lesson == nil {
			r.lesson = r.m.NextFilterLoader()
		}
	}
}

// loadRepoFilter loads the first filter, which is that of the repositories.
func (r *testReplica) loadRepoFilter() {
	for r.lesson = r.m.NextFilterLoader(); r.lesson != nil; {
		r.loadFilterStep()
	}
}

// A new repository costs no read, except after a restart until the filter is loaded. An existing
// repository is never taken for a new one.
func TestRepositoriesAreKnown(t *testing.T) {
	const repos = 100
	c := newCluster(t)
	c.do(settings(nil))
	r := c.replicas[0]
	publish := func(from, to, reads int, want Seq) {
		t.Helper()
		before := r.state.gets
		for i := from; i < to; i++ {
			if res := c.publishOne(fmt.Sprint("a\x00", i), packet("x")); res.Code != OK || res.Seq != want {
				t.Fatalf("repository %d: %+v", i, res)
			}
		}
		if n := r.state.gets - before; n > reads {
			t.Errorf("%d reads for %d repositories", n, to-from)
		}
	}
	publish(0, repos, 3, 1)
	r.restart()
	r.loadFilters()
	publish(repos, 2*repos, 3, 1)
	publish(0, repos, repos, 2)
	c.compare()
}

// Without memory for the filter, repositories are still found by reading the state.
func TestRepositoriesWithoutFilter(t *testing.T) {
	c := newCluster(t)
	for _, r := range c.replicas {
		r.opt.FilterBytes = 200
		r.restart()
	}
	c.do(settings(nil))
	for _, want := range []Seq{1, 2} {
		for i := range 50 {
			if res := c.publishOne(fmt.Sprint("r", i), packet("x")); res.Code != OK || res.Seq != want {
				t.Fatalf("r%d: %+v, want number %d", i, res, want)
			}
		}
		for _, r := range c.replicas {
			r.restart()
			r.loadFilters()
		}
	}
	c.compare()
}

// Once the filters are loaded after a restart, new ids cost no state read, and no old id is lost.
func TestLessons(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	publish := func(from, to int, want Code) {
		t.Helper()
		for i := from; i < to; i++ {
			if res := c.publishOne("a\x00b", withID(fmt.Sprint("id", i))); res.Code != want {
				t.Fatalf("id%d: %+v, want code %d", i, res, want)
			}
		}
	}
	publish(0, 300, OK)
	c.now += 20 * minute
	publish(300, 600, OK)
	r := c.replicas[0]
	r.restart()
	r.loadFilters()
	before := r.state.gets
	publish(600, 900, OK)
	if n := r.state.gets - before; n > 30 {
		t.Errorf("%d reads for 300 new ids", n)
	}
	publish(0, 900, Duplicate)
	c.compare()
}

// A Machine ignores the filter loader of an earlier Machine.
func TestLessonOfAnother(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	c.publishOne("a", withID("x"))
	r := c.replicas[0]
	r.restart()
	lesson := r.m.NextFilterLoader()
	r.restart()
	r.m.InstallFilter(lesson)
	if r.m.NextFilterLoader() == nil {
		t.Fatal("the next machine took it")
	}
	if res := c.publishOne("a", withID("x")); res.Code != Duplicate {
		t.Fatalf("%+v", res)
	}
}

// The loader does its work in Read, because InstallFilter blocks Apply. If the filter would exceed
// the memory limit, the loader stops early and the ids are read from the state.
func TestLessonBounds(t *testing.T) {
	for _, x := range []struct{ filterBytes, want int }{{0, 300}, {200, 0}} {
		c := newCluster(t)
		c.do(settings(nil))
		for i := range 300 {
			c.publishOne("a", withID(fmt.Sprint("id", i)))
		}
		r := c.replicas[0]
		r.opt.FilterBytes = x.filterBytes
		r.restart()
		r.loadRepoFilter()
		lesson := r.m.NextFilterLoader()
		for more := true; more; {
			var err error
			if more, err = lesson.Read(r.state, 50); err != nil {
				t.Fatal(err)
			}
			if n := lesson.LoadedIDs(); x.filterBytes > 0 && n > x.filterBytes/2 {
				t.Errorf("%d ids in memory, for filters of %d bytes", n, x.filterBytes)
			}
		}
		if n := lesson.LoadedIDs(); n != x.want {
			t.Errorf("filters of %d bytes: %d ids are ready to be learned, want %d", x.filterBytes, n, x.want)
		}
		r.m.InstallFilter(lesson)
		if r.m.NextFilterLoader() != nil {
			t.Error("it is to be read again")
		}
		for i := range 300 {
			if res := c.publishOne("a", withID(fmt.Sprint("id", i))); res.Code != Duplicate {
				t.Fatalf("filters of %d bytes, id%d: %+v", x.filterBytes, i, res)
			}
		}
	}
}

// The filters always stay within their memory limit, and ids without a filter are still found.
func TestFiltersAreBounded(t *testing.T) {
	c := newCluster(t)
	for _, r := range c.replicas {
		r.opt.FilterBytes = 3 * state.MinSegmentKeys * state.BloomBitsPerKey / 8
		r.restart()
	}
	c.do(settings(nil))
	const buckets, each = 5, 100
	for i := range buckets * each {
		if i%each == 0 {
			c.now += 11 * minute
		}
		c.publishOne("a", withID(fmt.Sprint("id", i)))
	}
	sum := 0
	for i := range c.first().state.Buckets {
		if f := c.first().state.Buckets[i].Bloom; f != nil {
			sum += f.Bytes()
		}
	}
	if sum == 0 || sum > c.replicas[0].opt.FilterBytes {
		t.Errorf("filters of %d bytes, may be %d", sum, c.replicas[0].opt.FilterBytes)
	}
	for i := range buckets * each {
		if res := c.publishOne("a", withID(fmt.Sprint("id", i))); res.Code != Duplicate {
			t.Fatalf("id%d: %+v", i, res)
		}
	}
	c.compare()
}

// restartedWithIDs returns a replica that has still to load the filters of two buckets.
func restartedWithIDs(t *testing.T, filterBytes int) *testReplica {
	c := newCluster(t)
	for _, id := range []string{"old", "new"} {
		c.now += 10 * minute
		c.publishOne("a", withID(id))
	}
	r := c.replicas[0]
	r.opt.FilterBytes = filterBytes
	r.restart()
	r.loadRepoFilter()
	return r
}

// New ids may use up the memory while a loader reads.
func TestInstalledFilterStaysWithinTheMemoryLimit(t *testing.T) {
	const segment = state.MinSegmentKeys * state.BloomBitsPerKey / 8
	for _, limit := range []int{64 + segment, segment} { // the filter is dropped at the installation, or before
		r := restartedWithIDs(t, limit)
		l := r.m.NextFilterLoader()
		testkit.Must(l.Read(r.state, 9))
		r.eff.Reset()
		testkit.Equal(t, "error", r.m.Apply(3, 1, entry(r.m.LogTime(), publishOf("a", withID("more"))), &r.eff), nil)
		r.state.write(&r.eff)
		r.m.InstallFilter(l)
		testkit.Equal(t, "bytes", r.m.state.Buckets[1].Bytes(), 0)
		res := r.apply(4, entry(r.m.LogTime()+10*minute, publishOf("a", withID("new"), withID("in a new bucket"))))
		testkit.Equal(t, "results", res.Publish, []PublishResult{{Seq: 2, Code: Duplicate}, {Seq: 4}})
	}
}

// The loader of an earlier Machine lacks the ids that were written since it read.
func TestFinishedLoaderOfAnotherMachineIsIgnored(t *testing.T) {
	r := restartedWithIDs(t, 0)
	l := r.m.NextFilterLoader()
	testkit.Must(l.Read(r.state, 9))
	data := entry(r.m.LogTime(), publishOf("a", withID("since")))
	r.apply(3, data)
	r.restart()
	r.m.InstallFilter(l)
	testkit.Equal(t, "resend", r.apply(4, data).Publish[0].Code, Duplicate)
}

// The loader has finished before the repository exists, so only the Machine can add it.
func TestRepositoryCreatedDuringTheLoadingOfTheFilterIsKnown(t *testing.T) {
	r := newReplica(t, Options{CachedRepositories: 1})
	r.apply(1, entry(1, publishOf("old", packet("x"))))
	r.restart()
	l := r.m.NextFilterLoader()
	testkit.Must(l.Read(r.state, 9))
	r.eff.Reset()
	testkit.Equal(t, "error", r.m.Apply(2, 1, entry(1, publishOf("new", positioned("p", 1, 1))), &r.eff), nil)
	r.state.write(&r.eff)
	r.m.InstallFilter(l)
	r.m.state.Repos = state.NewRepoCache(1, 1<<20, 0) // as after an eviction
	testkit.Equal(t, "position", answer(r.m.Position([]byte("new"), []byte("p"))), answer(uint64(1), uint64(1), true, nil))
}
