package repository

import (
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
