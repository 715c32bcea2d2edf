package partition

import "slices"

// Coverage collects the partitions for which nodes have answered, and finds the ranges of hashes that are still missing.
// The nodes may know different layouts: a parent stands for its children, and both children together stand for their parent.
type Coverage struct {
	family  Layout // used only to find parents and children, which do not depend on the number of splits
	added   map[ID]bool
	divided map[ID]bool // the ancestors of the added partitions
}

// NewCoverage returns an empty Coverage. l may be any layout that the cluster has had.
func NewCoverage(l Layout) *Coverage {
	return &Coverage{family: l, added: map[ID]bool{}, divided: map[ID]bool{}}
}

// Add records answers for partitions.
func (c *Coverage) Add(ids ...uint32) {
	for _, id := range ids {
		c.added[ID(id)] = true
		for p, ok := c.family.Parent(ID(id)); ok; p, ok = c.family.Parent(p) {
			c.divided[p] = true
		}
	}
}

// AddOnce records an answer for a partition, unless a part of its range has one already. A sum must include the answer only if it returns true.
func (c *Coverage) AddOnce(id uint32) bool { return !c.added[ID(id)] && c.AddSum([]uint32{id}) }

// AddSum records one answer that is a sum over several partitions. It rejects the answer if an ancestor or a descendant of
// one of them was added before. It accepts the same partition again, because two nodes report it while its leader changes.
func (c *Coverage) AddSum(ids []uint32) bool {
	if slices.ContainsFunc(ids, func(id uint32) bool { return c.divided[ID(id)] || c.hasAncestor(ID(id)) }) {
		return false
	}
	c.Add(ids...)
	return true
}

// Missing returns the live partitions of l whose range is not covered completely, in the order of their ranges.
func (c *Coverage) Missing(l Layout) (missing []ID) {
	for id := range l.Live() {
		if !c.hasAncestor(id) && !c.hasOwnOrHeirs(id) {
			missing = append(missing, id)
		}
	}
	return missing
}

// MissingNumbers is like Missing, but returns the numbers that users see.
func (c *Coverage) MissingNumbers(l Layout) (numbers []uint32) {
	for _, id := range c.Missing(l) {
		numbers = append(numbers, uint32(l.Number(id)))
	}
	return numbers
}

func (c *Coverage) hasAncestor(id ID) bool {
	parent, ok := c.family.Parent(id)
	return ok && (c.added[parent] || c.hasAncestor(parent))
}

func (c *Coverage) hasOwnOrHeirs(id ID) bool {
	children := c.family.Children(id)
	return c.added[id] || c.divided[id] && c.hasOwnOrHeirs(children[0]) && c.hasOwnOrHeirs(children[1])
}

// AncestorIn returns the partition that had the range of id in an earlier layout. That is id itself if it existed then.
func (id ID) AncestorIn(earlier Layout) ID {
	for id >= earlier.End() {
		id, _ = earlier.Parent(id)
	}
	return id
}

// Distinct returns a public list of partitions without its repetitions. In the middle of a doubling, such a list has each
// partition that is not split yet twice. That is never partition 0, which is split first.
func Distinct[P interface{ GetId() uint32 }](list []P) []P {
	return slices.CompactFunc(slices.Clone(list), func(a, b P) bool { return a.GetId() == b.GetId() && a.GetId() != 0 })
}
