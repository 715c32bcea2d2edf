package meta

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// AuditRange selects the records whose numbers are in [From, Last].
type AuditRange struct {
	From, Last AuditSeq
	// If All is false, only the records of this namespace are selected.
	Namespace namespace.ID
	All       bool
}

// maxAuditWindow limits how many record numbers a backward scan keeps in memory.
const maxAuditWindow = 2048

// ScanAuditBackward passes the selected records to the callback, newest first, until the callback returns false. The
// records of other namespaces do not slow the scan down.
//
// The state can only be scanned forward. So the method collects the record numbers within a window, visits them in
// reverse, and moves the window back. The window grows after each move, and shrinks if it has too many records.
func (s *Store) ScanAuditBackward(r AuditRange, visit func(AuditSeq, AuditRecord) bool) error {
	u, err := readAuditUsage(s.state, tablePrefix(tableAuditUsage))
	if err != nil || u.bytes == 0 {
		return err
	}
	from, end := max(r.From, u.first), min(r.Last, u.last)+1
	for width := AuditSeqAt(1000); from < end; {
		width = min(width, end-from)
		seqs, err := r.numbers(s.state, end-width, end)
		if err != nil {
			return err
		}
		if len(seqs) > maxAuditWindow {
			width /= 4
			continue
		}
		if more, err := visitAuditBackward(s.state, seqs, visit); !more {
			return err
		}
		end, width = end-width, width*2
	}
	return nil
}

// numbers returns the numbers of the records in [from, end), in order. It stops as soon as it has found more than maxAuditWindow records.
func (r AuditRange) numbers(state storage.Reader, from, end AuditSeq) (seqs []AuditSeq, err error) {
	collect := func(k, _ []byte) bool {
		seqs = append(seqs, AuditSeq(binary.BigEndian.Uint64(k[len(k)-8:])))
		return len(seqs) <= maxAuditWindow
	}
	if r.All {
		err = state.Scan(auditKey(from), auditKey(end), collect)
		return seqs, err
	}
	for _, q := range []AuditQueue{{r.Namespace, false}, {r.Namespace, true}} {
		err = errors.Join(err, state.Scan(auditQueueKey(q, from), auditQueueKey(q, end), collect))
	}
	slices.Sort(seqs)
	return seqs, err
}

func visitAuditBackward(state storage.Reader, seqs []AuditSeq, visit func(AuditSeq, AuditRecord) bool) (more bool, _ error) {
	for _, seq := range slices.Backward(seqs) {
		record, found, err := readValue(state, auditKey(seq), "audit record", (*decoder).auditRecord)
		if err != nil || found && !visit(seq, record) { // a record may have been deleted meanwhile
			return false, err
		}
	}
	return true, nil
}
