package hashtable

import "iter"

// shardCount are so many that one which grows holds nobody up for long.
const shardCount = 64

// Large is a Table for very many values. It has several of them, each of which grows by itself.
type Large[T any] struct {
	shards [shardCount]Table[T]
	used   int
}

// shard is chosen by bits in the middle: the upper ones are the shard's, and the lower ones may have chosen l among others.
func (l *Large[T]) shard(hash uint64) *Table[T] { return &l.shards[hash>>16%shardCount] }

// Len is how many values there are.
func (l *Large[T]) Len() int { return l.used }

// Find is Table.Find.
func (l *Large[T]) Find(hash uint64, matches func(*T) bool) *T {
	return l.shard(hash).Find(hash, matches)
}

// Put is Table.Put.
func (l *Large[T]) Put(hash uint64, v *T) {
	l.shard(hash).Put(hash, v)
	l.used++
}

// Delete is Table.Delete.
func (l *Large[T]) Delete(hash uint64, v *T) bool {
	was := l.shard(hash).Delete(hash, v)
	if was {
		l.used--
	}
	return was
}

// All is Table.All.
func (l *Large[T]) All() iter.Seq[*T] {
	return func(yield func(*T) bool) {
		for i := range l.shards {
			for v := range l.shards[i].All() {
				if !yield(v) {
					return
				}
			}
		}
	}
}
