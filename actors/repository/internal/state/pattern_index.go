package state

import (
	"cmp"
	"slices"
	"sort"
	"strings"
	"unsafe"

	"github.com/waystation/waystation/internal/protocol/filter"
)

// patternIndex finds the groups whose patterns take a name, without visiting the other groups.
//
// The patterns divide all names into classes: the names that equal a pattern's name, and those whose
// longest prefix among the patterns' names is the same. All names of a class match the same patterns,
// so the index computes a class's groups once, when its first name is looked up.
type patternIndex[T any] struct {
	patternsOf func(*Group) []string
	newClass   func(groups []*Group) *T // groups are sorted by id
	nodes      []patternNode[T]         // sorted by name
	open       []*Group                 // groups that only exclude
	rest       *T                       // the names that begin with no pattern's name
	last       []byte                   // the name of the previous lookup
	lastClass  *T
}

type patternNode[T any] struct {
	name         string
	parent       int      // the node with the longest proper prefix of name; -1: none
	includers    []*Group // groups with a pattern of this name that includes
	equal, below *T
}

func newPatternIndex[T any](groups []*Group, patternsOf func(*Group) []string, newClass func([]*Group) *T) *patternIndex[T] {
	x := &patternIndex[T]{patternsOf: patternsOf, newClass: newClass}
	var nodes []patternNode[T]
	for _, g := range groups {
		open := true
		for _, text := range patternsOf(g) {
			p, _ := filter.ParsePattern(text) // ignore the error, so that the index agrees with filter.MatchesPatterns
			node := patternNode[T]{name: p.Name}
			if !p.Excludes {
				node.includers, open = []*Group{g}, false
			}
			nodes = append(nodes, node)
		}
		if open {
			x.open = append(x.open, g)
		}
	}
	slices.SortFunc(nodes, func(a, b patternNode[T]) int { return strings.Compare(a.name, b.name) })
	for _, node := range nodes {
		if n := len(x.nodes) - 1; n >= 0 && x.nodes[n].name == node.name {
			x.nodes[n].includers = append(x.nodes[n].includers, node.includers...)
			continue
		}
		node.parent = x.longestPrefix(len(x.nodes)-1, node.name)
		x.nodes = append(x.nodes, node)
	}
	return x
}

// longestPrefix returns the node with the longest prefix of name, or -1. at is the last node that
// does not sort after name.
func (x *patternIndex[T]) longestPrefix(at int, name string) int {
	for at >= 0 && !strings.HasPrefix(name, x.nodes[at].name) {
		at = x.nodes[at].parent
	}
	return at
}

// classOf returns the class of a name.
func (x *patternIndex[T]) classOf(name string) *T {
	at := x.longestPrefix(sort.Search(len(x.nodes), func(i int) bool { return x.nodes[i].name > name })-1, name)
	class := &x.rest
	if at >= 0 {
		if class = &x.nodes[at].below; len(name) == len(x.nodes[at].name) {
			class = &x.nodes[at].equal
		}
	}
	if *class == nil {
		*class = x.newClass(x.groupsTaking(at, name))
	}
	return *class
}

// ClassOfBytes returns the value shared by all names that match the same patterns as this name. It caches the last lookup, as names repeat.
func (x *patternIndex[T]) ClassOfBytes(name []byte) *T {
	if x.lastClass == nil || string(x.last) != string(name) {
		x.last = append(x.last[:0], name...)
		x.lastClass = x.classOf(unsafe.String(unsafe.SliceData(name), len(name))) // classOf does not keep it
	}
	return x.lastClass
}

// maxMatches returns an upper bound of the groups that take one name. x may be nil.
func (x *patternIndex[T]) maxMatches() (most int) {
	if x == nil {
		return 0
	}
	matches := make([]int, len(x.nodes))
	for i := range x.nodes {
		node := &x.nodes[i]
		if matches[i] = len(node.includers); node.parent >= 0 { // a parent sorts before its children
			matches[i] += matches[node.parent]
		}
		most = max(most, matches[i])
	}
	return most + len(x.open)
}

func (x *patternIndex[T]) groupsTaking(at int, name string) []*Group {
	list := slices.Clone(x.open)
	for ; at >= 0; at = x.nodes[at].parent {
		list = append(list, x.nodes[at].includers...)
	}
	sortGroups(list)
	return slices.DeleteFunc(slices.Compact(list), func(g *Group) bool { return !filter.MatchesPatterns(x.patternsOf(g), name) })
}

func sortGroups(list []*Group) {
	slices.SortFunc(list, func(a, b *Group) int { return cmp.Compare(a.Cfg.ID, b.Cfg.ID) })
}
