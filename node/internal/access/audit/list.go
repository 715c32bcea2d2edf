package audit

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	maxPage = 1000
	// maxPageBytes keeps a page below the 4 MiB that gRPC clients accept by default.
	maxPageBytes = 2 << 20
	// maxExamined limits the work of one page, since most records may be those of other namespaces.
	maxExamined = 50_000
	// clockSlack allows for a node whose clock is ahead of the log time at which its records were stored.
	clockSlack = time.Minute
)

// ListAudit returns a page of the audit records of the namespace in ctx. If q asks for all namespaces, the page
// covers all of them, and the caller must already have checked the permission for that.
func (r *Recorder) ListAudit(ctx context.Context, q *waystationv1.ListAuditRequest) (*waystationv1.ListAuditResponse, error) {
	p := page{query: q, ns: namespace.FromContext(ctx).ID, out: &waystationv1.ListAuditResponse{}}
	selected, err := rangeOf(q, p.ns)
	if err != nil {
		return nil, err
	}
	if q.GetCursor() == "" {
		// This also makes the node apply what other nodes have stored. Flushing other teams' summaries would
		// split them up, and so push their older records out.
		r.flush(ctx, true, func(id namespace.ID) bool { return q.GetAll() || id == p.ns })
	}
	if err := cmp.Or(r.scan(selected, &p), p.err); err != nil {
		return nil, fmt.Errorf("read audit: %w", err)
	}
	return p.out, nil
}

func (r *Recorder) scan(selected meta.AuditRange, p *page) error {
	if p.query.GetNewestFirst() {
		return r.cfg.Store.ScanAuditBackward(selected, p.visit)
	}
	return r.cfg.Store.ScanAudit(selected.From, p.visit)
}

// rangeOf returns the range of records for one page. The cursor is the number of the next record, in both sort orders.
func rangeOf(q *waystationv1.ListAuditRequest, ns namespace.ID) (meta.AuditRange, error) {
	r := meta.AuditRange{From: meta.AuditSeqAt(time.Now().Add(-meta.AuditRetention).UnixMilli()), Last: math.MaxUint64, Namespace: ns, All: q.GetAll()}
	if q.GetSince() != nil {
		r.From = max(r.From, meta.AuditSeqAt(q.GetSince().AsTime().Add(-clockSlack).UnixMilli()))
	}
	switch cursor, err := strconv.ParseUint(q.GetCursor(), 36, 64); {
	case q.GetLimit() > maxPage:
		return r, refuse.Invalid("limit", "must be at most 1,000")
	case q.GetSince() != nil && q.GetUntil() != nil && q.GetUntil().AsTime().Before(q.GetSince().AsTime()):
		return r, refuse.Invalid("until", "is before since")
	case q.GetCursor() == "":
	case err != nil:
		return r, refuse.Invalid("cursor", "is not a cursor from an earlier response")
	case q.GetNewestFirst():
		r.Last = meta.AuditSeq(cursor)
	default:
		r.From = max(r.From, meta.AuditSeq(cursor))
	}
	return r, nil
}

// page collects one page.
type page struct {
	query           *waystationv1.ListAuditRequest
	ns              namespace.ID
	out             *waystationv1.ListAuditResponse
	examined, bytes int
	err             error
}

func (p *page) visit(seq meta.AuditSeq, stored meta.AuditRecord) bool {
	q := p.query
	if p.examined++; p.examined > maxExamined || p.bytes > maxPageBytes || len(p.out.Records) == int(cmp.Or(q.GetLimit(), maxPage)) {
		p.out.Cursor = strconv.FormatUint(uint64(seq), 36)
		return false
	}
	if !q.GetAll() && stored.Namespace != p.ns {
		return true
	}
	r := &waystationv1.AuditRecord{}
	if p.err = proto.Unmarshal(stored.Data, r); p.err != nil {
		return false
	}
	switch at := r.GetAt().AsTime(); {
	case q.GetKey() != "" && r.GetKey() != q.GetKey():
	case q.GetSince() != nil && at.Before(q.GetSince().AsTime()):
	case q.GetUntil() != nil && at.After(q.GetUntil().AsTime()):
	default:
		p.out.Records, p.bytes = append(p.out.Records, r), p.bytes+len(stored.Data)
	}
	return true
}
