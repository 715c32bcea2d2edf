package meta

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// Catalog holds all records of one kind, such as the schedules. A record is deleted when its namespace is deleted.
type Catalog[R catalogRecord] struct {
	// Revision increases with each change. It is at least the log time of the last change, so that it still increases
	// after a recovery from an old copy of meta that has no revision.
	Revision uint64
	// List is sorted by name.
	List []R
}

// catalogRecord is a pointer to an immutable record.
type catalogRecord interface {
	storedName() string
	record() Record
	// revisionTable returns the table that stores the catalog's revision. It is called on a nil receiver.
	revisionTable() byte
}

// A recovery adds revisionGap to the revision. Otherwise it could reuse revisions and ids that were assigned after the
// recovered copy of meta was made.
const revisionGap = 1 << 32

// Named returns the record with a stored name, or nil.
func (c *Catalog[R]) Named(name string) R {
	r, _ := findSorted(c.List, name, func(r R, name string) int { return strings.Compare(r.storedName(), name) })
	return r
}

// In returns the records of a namespace, sorted by name. The slice is shared.
func (c *Catalog[R]) In(id namespace.ID) []R {
	from, _ := slices.BinarySearchFunc(c.List, id, func(r R, id namespace.ID) int { return cmp.Compare(namespace.Of(r.storedName()), id) })
	to := from
	for to < len(c.List) && namespace.Of(c.List[to].storedName()) == id {
		to++
	}
	return c.List[from:to:to]
}

// raiseRevision increases the revision and returns it. It modifies c, so c must be part of the new view, ch.next.
func (c *Catalog[R]) raiseRevision(ch *stateChange) uint64 {
	var none R
	c.Revision = max(c.Revision+1, uint64(max(ch.atMs, 0)))
	ch.addRecord(numberRecord(tablePrefix(none.revisionTable()), c.Revision))
	return c.Revision
}

// put adds or replaces a record. It modifies c.List in place, so the caller must have cloned the list.
func (c *Catalog[R]) put(ch *stateChange, r R) {
	upsertSorted(&c.List, r, func(a, b R) int { return strings.Compare(a.storedName(), b.storedName()) })
	ch.addRecord(r.record())
}

// drop deletes the matching records and raises the revision. It writes nothing if no record matches.
func (c *Catalog[R]) drop(ch *stateChange, match func(R) bool) {
	var kept []R
	for _, r := range c.List {
		if match(r) {
			ch.addRecord(Record{Key: r.record().Key})
		} else {
			kept = append(kept, r)
		}
	}
	if len(kept) < len(c.List) {
		c.List = kept
		c.raiseRevision(ch)
	}
}

// read loads the catalog. The string argument names the kind of record in errors.
func (c *Catalog[R]) read(r storage.Reader, table byte, what string, parse func(k, v []byte) (R, error)) error {
	var none R
	var revision []uint64
	err := scanTable(r, none.revisionTable(), "revision of the "+what+"s", &revision, parseNumber)
	if len(revision) > 0 {
		c.Revision = revision[0]
	}
	return errors.Join(err, scanTable(r, table, what, &c.List, parse))
}
