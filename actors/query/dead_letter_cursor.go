package query

import (
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/partition"
)

// deadCursor is a position in a group's dead letters. Its text is "ID.KEY": a partition, and the key of the last dead
// letter that was examined there. If that partition is split, each heir must continue after the key. The text then lists
// the heirs that remain, separated by "~".
//
// With the prefix "u", the cursor selects the unordered packets that were sent under the query's repository name, in all
// partitions.
type deadCursor struct {
	layout partition.Layout
	places []deadPlace // the first is the current one; empty at the end
	single bool        // true if the query covers only one partition
	prefix string      // unorderedCursorPrefix, or empty
}

const (
	unorderedCursorPrefix = "u"
	// FirstUnorderedCursor is the start of the dead letters of a name's unordered packets.
	FirstUnorderedCursor = unorderedCursorPrefix + "0."
)

// IsUnorderedCursor reports whether a cursor selects the dead letters of a name's unordered packets.
func IsUnorderedCursor(cursor string) bool { return strings.HasPrefix(cursor, unorderedCursorPrefix) }

type deadPlace struct {
	partition repository.PartitionID
	after     []byte
}

// RefusedCursor refuses a cursor of dead letters that is malformed, or belongs to another query.
var RefusedCursor = refuse.Invalid("cursor", "is not one that this list returned")

// deadLetterRange returns the group of a query, and the position at which it starts.
func (h *Handler) deadLetterRange(q *DeadLetterQuery) (g repository.GroupID, c deadCursor, err error) {
	if g, err = h.delivery.GroupID(q.Group); err != nil {
		return 0, c, err
	}
	if q.Repo == "" && IsUnorderedCursor(q.Cursor) {
		return 0, c, RefusedCursor
	}
	c = deadCursor{layout: h.layout(), single: !q.SpansPartitions()}
	first := c.layout.At(0)
	if c.single {
		first = h.hash(nocopy.Bytes(q.Repo))
		c.layout = h.layout() // again, so that it knows that partition
	}
	if q.Cursor == "" {
		c.places = []deadPlace{{partition: first}}
		return g, c, nil
	}
	if err := c.parse(q.Cursor); err != nil {
		return 0, c, err
	}
	c.places = slices.DeleteFunc(c.places, func(x deadPlace) bool { return c.single && !c.layout.Descends(x.partition, first) })
	if c.isDone() {
		return 0, c, RefusedCursor
	}
	return g, c, nil
}

func (c *deadCursor) parse(text string) error {
	if IsUnorderedCursor(text) {
		c.prefix = unorderedCursorPrefix
	}
	for part := range strings.SplitSeq(text[len(c.prefix):], "~") {
		number, key, ok := strings.Cut(part, ".")
		id, errID := strconv.ParseUint(number, 10, 16)
		after, errKey := hex.DecodeString(key)
		switch {
		case !ok || errID != nil || errKey != nil || partition.ID(id) >= c.layout.AfterSplit().End() || len(c.places) >= c.layout.Count():
			return RefusedCursor
		case partition.ID(id) >= c.layout.End(): // this node has not heard of the latest split yet
			return refuse.NotLeader
		}
		for _, heir := range c.layout.Heirs(partition.ID(id)) {
			c.places = append(c.places, deadPlace{heir, after})
		}
	}
	return nil
}

// CursorPartitions returns the live partitions in which a cursor continues. There is at least one, and the first is the current one.
// The error is RefusedCursor, or refuse.NotLeader if the cursor is of a newer layout.
func CursorPartitions(l partition.Layout, cursor string) (ids []repository.PartitionID, err error) {
	c := deadCursor{layout: l}
	if err := c.parse(cursor); err != nil {
		return nil, err
	}
	for _, x := range c.places {
		ids = append(ids, x.partition)
	}
	return ids, nil
}

// SkipPartition returns the cursor that leaves out the rest of the live partition in which a cursor continues. It is empty at the end.
func SkipPartition(l partition.Layout, cursor string) (string, error) {
	c := deadCursor{layout: l}
	if err := c.parse(cursor); err != nil {
		return "", err
	}
	c.advance(nil)
	return c.String(), nil
}

func (c *deadCursor) isDone() bool { return len(c.places) == 0 }

// current returns the place at which to continue. The cursor must not be done.
func (c *deadCursor) current() deadPlace { return c.places[0] }

// advance moves behind a key of the current partition, or to the next partition if the key is nil.
func (c *deadCursor) advance(after []byte) {
	if after != nil {
		c.places[0].after = after
		return
	}
	l, id := c.layout, c.current().partition
	c.places = c.places[1:]
	if next := l.Number(id) + l.Numbers()/l.Divisor(id); c.isDone() && !c.single && next < l.Numbers() {
		c.places = []deadPlace{{partition: l.At(next)}}
	}
}

// String returns the cursor's text, which is empty at the end.
func (c *deadCursor) String() string {
	if c.isDone() {
		return ""
	}
	parts := make([]string, len(c.places))
	for i, x := range c.places {
		parts[i] = strconv.Itoa(int(x.partition)) + "." + hex.EncodeToString(x.after)
	}
	return c.prefix + strings.Join(parts, "~")
}
