package hashtable_test

import (
	"iter"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/waystation/waystation/internal/hashtable"
)

type namedValue struct{ name string }

// hashOf returns few distinct hashes, so that many names collide.
func hashOf(name string) uint64 { return uint64(len(name)) << 61 }

// anyTable is the common interface of Table and Large.
type anyTable interface {
	Len() int
	Find(hash uint64, is func(*namedValue) bool) *namedValue
	Put(hash uint64, v *namedValue)
	Delete(hash uint64, v *namedValue) bool
	All() iter.Seq[*namedValue]
}

func find(t anyTable, name string) *namedValue {
	return t.Find(hashOf(name), func(v *namedValue) bool { return v.name == name })
}

// A table behaves like a map, even with colliding hashes.
func TestTableIsAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var table anyTable = &hashtable.Table[namedValue]{}
		if rapid.Bool().Draw(t, "large") {
			table = &hashtable.Large[namedValue]{}
		}
		model := map[string]*namedValue{}
		names := rapid.SampledFrom([]string{"", "a", "b", "c", "aa", "bb", "cc", "dd", "aaa", "bbb", "aaaa", "bbbbbbbb", "cccccccc"})
		t.Repeat(map[string]func(*rapid.T){
			"put": func(t *rapid.T) {
				v := &namedValue{names.Draw(t, "name")}
				if model[v.name] == nil {
					model[v.name] = v
					table.Put(hashOf(v.name), v)
				}
			},
			"delete": func(t *rapid.T) {
				name := names.Draw(t, "name")
				v, was := model[name]
				if !was {
					v = &namedValue{name}
				}
				if got := table.Delete(hashOf(name), v); got != was {
					t.Fatalf("delete %q: %v, want %v", name, got, was)
				}
				delete(model, name)
			},
			"": func(t *rapid.T) {
				if table.Len() != len(model) {
					t.Fatalf("%d values, want %d", table.Len(), len(model))
				}
				for _, name := range []string{"", "a", "b", "c", "aa", "bb", "cc", "dd", "aaa", "bbb", "aaaa", "bbbbbbbb", "cccccccc"} {
					if got := find(table, name); got != model[name] {
						t.Fatalf("found %v for %q, want %v", got, name, model[name])
					}
				}
				visited := map[*namedValue]bool{}
				for v := range table.All() {
					if visited[v] || model[v.name] != v {
						t.Fatalf("visited %q, twice: %v", v.name, visited[v])
					}
					visited[v] = true
				}
				if len(visited) != len(model) {
					t.Fatalf("visited %d of %d", len(visited), len(model))
				}
			},
		})
	})
}

func TestHashIsThatOfTheText(t *testing.T) {
	if a := hashtable.Hash([]byte("a")); a != hashtable.HashString("a") || a == hashtable.HashString("b") {
		t.Errorf("%x", a)
	}
}

// A loop that deletes the current value visits no value twice, and visits most of them.
func TestDeleteWhileVisiting(t *testing.T) {
	const n = 1000
	var table hashtable.Table[namedValue]
	for i := range n {
		v := &namedValue{strconv.Itoa(i)}
		table.Put(uint64(i)<<50, v)
	}
	visited := map[*namedValue]bool{}
	for v := range table.All() {
		if visited[v] {
			t.Fatalf("visited %s twice", v.name)
		}
		visited[v] = true
		if i, _ := strconv.Atoi(v.name); i%3 > 0 && !table.Delete(uint64(i)<<50, v) {
			t.Fatalf("%s was not there", v.name)
		}
	}
	if len(visited) < n-n/10 {
		t.Errorf("visited %d of %d", len(visited), n)
	}
	for i := 0; i < n; i += 3 {
		if v := table.Find(uint64(i)<<50, func(v *namedValue) bool { return v.name == strconv.Itoa(i) }); v == nil {
			t.Fatalf("%d is gone", i)
		}
	}
}
