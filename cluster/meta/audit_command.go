package meta

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/storage"
)

const kindAppendAudit = 23

// maxAuditExpiries limits the records that one command deletes because of their age.
const maxAuditExpiries = 4096

// AppendAudit stores records, and deletes those that are too old or no longer fit. A node sends one
// batch at a time, so a retry is recognised by Batch, a random number.
type AppendAudit struct {
	Writer  identity.NodeID
	Batch   uint64
	Records []AuditRecord
}

func (c *AppendAudit) kind() uint8 { return kindAppendAudit }

func (c *AppendAudit) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(append(append(b, version1), c.Writer[:]...), c.Batch)
	b = append(b, byte(len(c.Records)))
	for i := range c.Records {
		b = c.Records[i].append(b)
	}
	return b
}

func readAppendAudit(d *decoder) Command {
	c := &AppendAudit{Writer: d.id(), Batch: d.Uint64()}
	for n := d.Byte(); n > 0 && d.Err() == nil; n-- {
		c.Records = append(c.Records, d.auditRecord())
	}
	return c
}

func (c *AppendAudit) validate() error {
	if len(c.Records) > MaxAuditBatch || slices.ContainsFunc(c.Records, func(r AuditRecord) bool { return len(r.Data) > MaxAuditRecordBytes }) {
		return fmt.Errorf("%w: audit: want at most %d records of at most %d bytes", ErrInvalid, MaxAuditBatch, MaxAuditRecordBytes)
	}
	return nil
}

// AppendAudit stores audit records. It refuses with ErrFeature.
func (c *Calls) AppendAudit(ctx context.Context, a *AppendAudit) error {
	_, err := c.execute(ctx, a)
	return err
}

// auditChange collects the effects of one AppendAudit. Its reads do not see its own writes. That is
// enough, because a batch is smaller than every limit and so displaces only older records.
type auditChange struct {
	state   storage.Reader
	all     auditUsage
	queues  map[AuditQueue]*auditUsage
	touched []AuditQueue // the keys of queues, in a fixed order
	deleted map[AuditSeq]bool
	records []Record
}

func (c *AppendAudit) apply(v *View, at ApplyContext) ApplyEffects {
	switch last, found, err := readValue(at.State, auditWriterKey(c.Writer), auditCounter, (*decoder).Uint64); {
	case err != nil:
		return readFailed(err)
	case found && last == c.Batch:
		return unchanged(v, Result{}) // a retry of a command that was already applied
	}
	ch := &auditChange{state: at.State, queues: map[AuditQueue]*auditUsage{}, deleted: map[AuditSeq]bool{}}
	if err := ch.apply(c.Records, at.TimeMs); err != nil {
		return readFailed(err)
	}
	return ApplyEffects{View: v, Records: append(ch.records, numberRecord(auditWriterKey(c.Writer), c.Batch))}
}

func (c *auditChange) apply(list []AuditRecord, nowMs int64) (err error) {
	if c.all, err = readAuditUsage(c.state, tablePrefix(tableAuditUsage)); err != nil {
		return err
	}
	for i := range list {
		if err := c.add(&list[i], max(c.all.last+1, AuditSeqAt(nowMs))); err != nil {
			return err
		}
	}
	for _, q := range c.touched {
		if err := c.trimQueue(q); err != nil {
			return err
		}
	}
	if err := c.trimAll(AuditSeqAt(nowMs - AuditRetention.Milliseconds())); err != nil {
		return err
	}
	for _, q := range c.touched {
		r := c.queues[q].record(q.append(tablePrefix(tableAuditUsage)))
		if c.queues[q].bytes == 0 {
			r.Value = nil
		}
		c.records = append(c.records, r)
	}
	c.records = append(c.records, c.all.record(tablePrefix(tableAuditUsage)))
	return nil
}

func (c *auditChange) usageOf(q AuditQueue) (*auditUsage, error) {
	if u := c.queues[q]; u != nil {
		return u, nil
	}
	u, err := readAuditUsage(c.state, q.append(tablePrefix(tableAuditUsage)))
	c.queues[q], c.touched = &u, append(c.touched, q)
	return &u, err
}

func (c *auditChange) add(r *AuditRecord, seq AuditSeq) error {
	u, err := c.usageOf(r.AuditQueue)
	u.bytes, u.last = u.bytes+r.size(), seq
	c.all.bytes, c.all.last = c.all.bytes+r.size(), seq
	c.records = append(c.records,
		Record{auditKey(seq), r.append([]byte{version1})},
		Record{auditQueueKey(r.AuditQueue, seq), binary.BigEndian.AppendUint32([]byte{version1}, uint32(r.size()))})
	return err
}

func (c *auditChange) remove(q AuditQueue, seq AuditSeq, size uint64) error {
	u, err := c.usageOf(q)
	u.bytes, u.first = u.bytes-size, seq+1
	c.all.bytes -= size
	c.deleted[seq] = true
	c.records = append(c.records, Record{Key: auditKey(seq)}, Record{Key: auditQueueKey(q, seq)})
	return err
}

// trimQueue deletes a queue's oldest records until it is within its limit.
func (c *auditChange) trimQueue(q AuditQueue) (bad error) {
	u := c.queues[q]
	if u.bytes <= q.limit() {
		return nil
	}
	err := c.state.Scan(auditQueueKey(q, u.first), auditQueueKey(q, math.MaxUint64), func(k, v []byte) bool {
		d := newDecoder(v)
		size := d.Uint32()
		if bad = wrapCorrupt(k, "audit queue", d.finish()); bad == nil {
			bad = c.remove(q, AuditSeq(binary.BigEndian.Uint64(k[len(k)-8:])), uint64(size))
		}
		return bad == nil && u.bytes > q.limit()
	})
	return errors.Join(bad, err)
}

// trimAll deletes the oldest records until the audit is within its limit, and some of those before keepFrom.
func (c *auditChange) trimAll(keepFrom AuditSeq) (bad error) {
	err := scanAudit(c.state, c.all.first, func(seq AuditSeq, r AuditRecord) bool {
		if c.all.bytes <= MaxAuditBytes && (seq >= keepFrom || len(c.deleted) >= maxAuditExpiries) {
			c.all.first = seq
			return false
		}
		if c.all.first = seq + 1; !c.deleted[seq] {
			bad = c.remove(r.AuditQueue, seq, r.size())
		}
		return bad == nil
	})
	return errors.Join(bad, err)
}
