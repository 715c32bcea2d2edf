package repository

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"
)

func equal[T any](t testing.TB, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// must returns the result of a call that has no reason to fail.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// publishRun publishes n packets of one byte in one entry.
func (c *testCluster) publishRun(repo string, n int) {
	c.do(publishOf(repo, slices.Repeat([]*PublishPacket{packet("x")}, n)...))
}

// records counts the keys of each given table.
func (c *testCluster) records(of ...byte) []int {
	n := make([]int, len(of))
	for k := range c.replicas[0].state.all() {
		if i := slices.Index(of, k[2]); i >= 0 {
			n[i]++
		}
	}
	return n
}

func (c *testCluster) backlogs(repos ...string) (list []uint64) {
	for _, repo := range repos {
		info, _, err := c.first().Repo([]byte(repo))
		equal(c.t, "error", err, nil)
		list = append(list, info.Backlog)
	}
	return list
}

// answer collects the results of a call, to compare them at once.
func answer(results ...any) []any { return results }

// together builds one entry from several commands.
func together(commands ...func(*EntryBuilder)) func(*EntryBuilder) {
	return func(e *EntryBuilder) {
		for _, add := range commands {
			add(e)
		}
	}
}

func expireOf(limit uint32) func(*EntryBuilder) { return func(e *EntryBuilder) { e.AddExpire(limit) } }

func parkOf(limit uint32) func(*EntryBuilder) { return func(e *EntryBuilder) { e.AddPark(limit) } }

func removeOf(limit uint32) func(*EntryBuilder) { return func(e *EntryBuilder) { e.AddRemove(limit) } }

func housekeepOf(limit uint32) func(*EntryBuilder) {
	return func(e *EntryBuilder) { e.AddHousekeep(limit) }
}

func backfillOf(g GroupID, limit uint32) func(*EntryBuilder) {
	return func(e *EntryBuilder) { e.AddBackfill(g, limit) }
}

// publishToMany publishes a packet to each of n repositories in one command.
func publishToMany(n int, p *PublishPacket) func(*EntryBuilder) {
	return func(e *EntryBuilder) {
		e.BeginPublish()
		for i := range n {
			e.BeginRepo(fmt.Appendf(nil, "r%04d", i))
			e.AddPacket(p)
			e.EndRepo()
		}
		e.EndPublish()
	}
}

func isCorrupt(err error) bool {
	var corrupt *CorruptError
	return errors.As(err, &corrupt)
}
