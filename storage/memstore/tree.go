package memstore

import (
	"bytes"
)

// treapNode is a node of an immutable treap. A write copies the path to the changed node, so every
// old root remains a snapshot. Priorities are hashes of the keys, so the shape depends only on the
// content, not on the order of writes.
type treapNode struct {
	key, value  []byte
	damaged     bool
	priority    uint64
	left, right *treapNode
}

// priority is FNV-1a with a final mix. Any fixed hash would do; maphash differs between processes,
// which would make simulations hard to compare.
func priority(key []byte) uint64 {
	h := uint64(14695981039346656037)
	for _, c := range key {
		h = (h ^ uint64(c)) * 1099511628211
	}
	h ^= h >> 32
	h *= 0xd6e8feb86659fd93
	return h ^ h>>32
}

// split divides a tree into the keys below key and the keys at or above it.
func split(n *treapNode, key []byte) (below, rest *treapNode) {
	if n == nil {
		return nil, nil
	}
	c := *n
	if bytes.Compare(n.key, key) < 0 {
		c.right, rest = split(n.right, key)
		return &c, rest
	}
	below, c.left = split(n.left, key)
	return below, &c
}

// join merges two trees. All keys of a must be below those of b.
func join(a, b *treapNode) *treapNode {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	case a.priority >= b.priority:
		c := *a
		c.right = join(a.right, b)
		return &c
	}
	c := *b
	c.left = join(a, b.left)
	return &c
}

func set(root *treapNode, n *treapNode) *treapNode {
	below, rest := split(root, n.key)
	_, above := split(rest, successor(n.key))
	return join(join(below, n), above)
}

func deleteRange(root *treapNode, lower, upper []byte) *treapNode {
	if bytes.Compare(lower, upper) >= 0 {
		return root
	}
	below, rest := split(root, lower)
	_, above := split(rest, upper)
	return join(below, above)
}

// successor is the smallest key above key.
func successor(key []byte) []byte {
	return append(append(make([]byte, 0, len(key)+1), key...), 0)
}

// seek returns the first node at or above key; nil is the lowest key.
func seek(root *treapNode, key []byte) *treapNode {
	var found *treapNode
	for n := root; n != nil; {
		if bytes.Compare(n.key, key) >= 0 {
			found, n = n, n.left
		} else {
			n = n.right
		}
	}
	return found
}

func find(root *treapNode, key []byte) *treapNode {
	if n := seek(root, key); n != nil && bytes.Equal(n.key, key) {
		return n
	}
	return nil
}

// lastBefore returns the last node below key; nil is above all keys.
func lastBefore(root *treapNode, key []byte) *treapNode {
	var found *treapNode
	for n := root; n != nil; {
		if key == nil || bytes.Compare(n.key, key) < 0 {
			found, n = n, n.right
		} else {
			n = n.left
		}
	}
	return found
}
