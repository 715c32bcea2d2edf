package hashtable

import "iter"

// shardCount is large enough that growing one shard causes only a short pause.
const shardCount = 64

// Large is a sharded Table for very many values. Each shard grows separately.
type Large[T any] struct {
	shards [shardCount]Table[T]
	used   int
}

// shard uses the middle bits of the hash. The shard itself uses the upper bits, and the caller may
// have used the lower bits to choose l.
func (l *Large[T]) shard(hash uint64) *Table[T] { return &l.shards[hash>>16%shardCount] }

// Len returns the number of values.
func (l *Large[T]) Len() int { return l.used }

// Find is like [Table.Find].
func (l *Large[T]) Find(hash uint64, matches func(*T) bool) *T {
	return l.shard(hash).Find(hash, matches)
}

// Put is like [Table.Put].
func (l *Large[T]) Put(hash uint64, v *T) {
	l.shard(hash).Put(hash, v)
	l.used++
}

// Delete is like [Table.Delete].
func (l *Large[T]) Delete(hash uint64, v *T) bool {
	was := l.shard(hash).Delete(hash, v)
	if was {
		l.used--
	}
	return was
}

// All is like [Table.All].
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
