package partition

import (
	"iter"
	"math/bits"
)

// MaxCount is the most partitions that a cluster can have.
const MaxCount = 1024

// ID identifies a partition in storage and between nodes. An id is never reused. Users see another number: [Layout.Number].
type ID uint16

// Layout says which partitions a cluster has, and which range of hashes belongs to each. It is part of the storage format.
//
// A cluster starts with the ids 0 to Initial-1. A split retires the lowest id that is still live (the "parent"), and gives the two halves
// of its range to the next two unused ids (the "children"). So the live ids are always consecutive, and one number describes all splits.
//
//	Initial 2, Splits 0:  |       0       |       1       |
//	           Splits 1:  |   2   |   3   |       1       |
//	           Splits 2:  |   2   |   3   |   4   |   5   |
//	           Splits 3:  | 6 | 7 |   3   |   4   |   5   |
type Layout struct {
	// Initial is the number of partitions with which the cluster was created. The zero Layout has no partitions.
	Initial int
	// Splits is the number of partitions that have been split.
	Splits int
}

// Count returns the number of live partitions.
func (l Layout) Count() int { return l.Initial + l.Splits }

// End returns the lowest id that is not used yet. All lower ids are live or retired.
func (l Layout) End() ID { return ID(l.Initial + 2*l.Splits) }

// IsLive reports whether a partition owns a range of hashes.
func (l Layout) IsLive(id ID) bool { return !l.IsRetired(id) && id < l.End() }

// IsRetired reports whether a partition has been split.
func (l Layout) IsRetired(id ID) bool { return int(id) < l.Splits }

// Live returns the live partitions in the order of their ranges.
func (l Layout) Live() iter.Seq[ID] {
	return func(yield func(ID) bool) {
		for number := range l.Numbers() {
			if id := l.At(number); l.Number(id) == number && !yield(id) {
				return
			}
		}
	}
}

// NextParent returns the partition that the next split retires.
func (l Layout) NextParent() ID { return ID(l.Splits) }

// AfterSplit returns the layout after the next split.
func (l Layout) AfterSplit() Layout { return Layout{l.Initial, l.Splits + 1} }

// Doubled returns the next layout in which all ranges are equal again.
func (l Layout) Doubled() Layout {
	size, first := l.generation(l.NextParent())
	return Layout{l.Initial, first + size}
}

// IsEven reports whether all live partitions have equal ranges. It is false in the middle of a doubling.
func (l Layout) IsEven() bool { return l.Count() == l.Numbers() }

// Children returns the ids that get the lower and the upper half of a partition's range, whether or not it has been split yet.
func (l Layout) Children(id ID) [2]ID {
	lower := ID(l.Initial) + 2*id
	return [2]ID{lower, lower + 1}
}

// Parent returns the partition whose split has created id. ok is false for one of the cluster's first partitions.
func (l Layout) Parent(id ID) (parent ID, ok bool) {
	if int(id) < l.Initial {
		return 0, false
	}
	return (id - ID(l.Initial)) / 2, true
}

// Heirs returns the live partitions that own the range of id, in order. For a partition that is not retired, that is id itself.
func (l Layout) Heirs(id ID) []ID {
	if !l.IsRetired(id) {
		return []ID{id}
	}
	children := l.Children(id)
	return append(l.Heirs(children[0]), l.Heirs(children[1])...)
}

// Descends reports whether id is the ancestor itself, or has been split off from it.
func (l Layout) Descends(id, ancestor ID) bool {
	for ok := true; ok && id > ancestor; {
		if id, ok = l.Parent(id); !ok {
			return false
		}
	}
	return id == ancestor
}

// Of returns the live partition that owns a hash.
func (l Layout) Of(hash uint64) ID {
	if l.Splits == 0 {
		return ID(ForHash(hash, l.Initial))
	}
	return l.At(ForHash(hash, l.Numbers()))
}

// Owns reports whether a hash is in the range of id, which need not be live.
func (l Layout) Owns(id ID, hash uint64) bool {
	size, first := l.generation(id)
	return first+ForHash(hash, size) == int(id)
}

// Divisor returns n if the partition owns 1/n of all hashes.
func (l Layout) Divisor(id ID) int {
	size, _ := l.generation(id)
	return size
}

// Numbers returns how many partition numbers users and clients see. Each number stands for an equal range of hashes, as in [ForHash].
// In the middle of a doubling, each partition that is not split yet has two numbers.
func (l Layout) Numbers() int { return l.Divisor(l.End() - 1) }

// At returns the live partition with a number, which must be below Numbers.
func (l Layout) At(number int) ID {
	_, first := l.generation(l.End() - 1)
	id := ID(first + number)
	if id >= l.End() {
		id, _ = l.Parent(id)
	}
	return id
}

// Number returns the number under which users know a partition: the one at which its range begins. The partition need not be live.
func (l Layout) Number(id ID) int {
	size, first := l.generation(id)
	return (int(id) - first) * l.Numbers() / size
}

// generation returns the number of partitions whose range is as wide as that of id, and the lowest id among them.
func (l Layout) generation(id ID) (size, first int) {
	if l.Initial == 0 { // the cluster is not created yet
		return 0, 0
	}
	size = l.Initial << (bits.Len(uint(int(id)/l.Initial+1)) - 1)
	return size, size - l.Initial
}
