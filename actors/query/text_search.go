package query

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/internal/caseless"
	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/excerpt"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// maxTextBytes is the maximum length of the text to search for.
	maxTextBytes = 256
	// A search step ends as soon as it has exceeded one of these two limits.
	textStepBytes = 32 << 20
	textStepTime  = 500 * time.Millisecond
	// maxSearchedContent limits how many bytes of one packet are decompressed and searched. The search reads them in chunks of textChunkBytes.
	maxSearchedContent = 64 << 20
	textChunkBytes     = 64 << 10
	// excerptBytes limits the context that is shown on each side of a match.
	excerptBytes = 60
)

// TextQuery asks for the next matches of Text in a repository's packets, ignoring case. Cursor is from the previous response, or empty.
type TextQuery struct {
	Repo, Text string
	Limit      uint32
	Cursor     string
}

// Check returns a refusal if q is not valid.
func (q *TextQuery) Check() error {
	switch {
	case q.Text == "" || len(q.Text) > maxTextBytes || !utf8.ValidString(q.Text):
		return refuse.Invalid("text", "must be 1 to 256 bytes of UTF-8")
	case q.Limit > maxPageSize:
		return refuse.Invalid("limit", "must be at most 1,000")
	case q.Cursor != "" && ParseSequence(q.Cursor) == 0:
		return refuse.Invalid("cursor", "is not one that this search returned")
	}
	return nil
}

// SearchText does one step of a search in a repository's stored packets. It waits for a read barrier. It also waits if too many scans are running.
func (h *Handler) SearchText(ctx context.Context, q TextQuery) (*waystationv1.SearchPacketsResponse, error) {
	if err := q.Check(); err != nil {
		return nil, err
	}
	out := &waystationv1.SearchPacketsResponse{}
	p, err := h.viewAfterBarrier(ctx, q.Repo, func(m *repository.View) error {
		info, ok, err := m.Repo(nocopy.Bytes(q.Repo))
		if out.Head = uint64(info.Head); err == nil && !ok {
			return refusedNoRepository
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := h.scans.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer h.scans.Release(1)
	s, end := textSearch{text: caseless.NewFinder(q.Text), out: out}, h.cfg.Mono()+textStepTime
	for from := ParseSequence(q.Cursor); ; {
		page, err := storedFrom(ctx, p, q.Repo, from)
		if err != nil {
			return nil, err
		}
		for i := range page {
			seq := page[i].Seqs[0]
			if uint64(seq) > out.Head { // ignore newer packets, so that the search ends even in a busy repository
				page = nil
				break
			}
			if out.Searched > 0 && (len(out.Packets) >= int(cmp.Or(q.Limit, defaultPageSize)) || s.bytes >= textStepBytes || h.cfg.Mono() >= end) {
				out.Through, out.Cursor = uint64(seq-1), strconv.FormatUint(uint64(seq), 10)
				return out, nil
			}
			s.searchStored(p, &page[i])
			from = seq + 1
		}
		if len(page) < payloadsPerView {
			out.Through = out.Head
			return out, nil
		}
	}
}

// storedFrom returns a repository's payloads in order, starting at the given sequence. It covers all groups, and returns at most payloadsPerView payloads.
func storedFrom(ctx context.Context, p Partition, repo string, from repository.Seq) (list []repository.StoredPayload, err error) {
	keepLowest := func() {
		slices.SortFunc(list, func(a, b repository.StoredPayload) int { return cmp.Compare(a.Seqs[0], b.Seqs[0]) })
		list = slices.CompactFunc(list, func(a, b repository.StoredPayload) bool { return a.Seqs[0] == b.Seqs[0] })
		list = list[:min(len(list), payloadsPerView)]
	}
	walk := &repository.PayloadWalk{Repo: nocopy.Bytes(repo), From: from, FirstPages: true}
	err = walkPayloads(ctx, p, walk, func(x *repository.StoredPayload) (bool, error) {
		if list = append(list, *x); len(list) > 2*payloadsPerView {
			keepLowest()
		}
		return true, nil
	})
	keepLowest()
	return list, err
}

// textSearch holds the state of one search step.
type textSearch struct {
	text     *caseless.Finder
	contents contentReader
	window   []byte
	bytes    int // the number of bytes read or decompressed so far
	out      *waystationv1.SearchPacketsResponse
}

func (s *textSearch) searchStored(p Partition, x *repository.StoredPayload) {
	s.out.Searched++
	s.bytes += int(x.Ref.Size())
	var packet wire.Packet
	switch b, err := readPayload(p, x.Ref); {
	case err == nil && b == nil: // the packet was settled and deleted after it was listed
	case err != nil || packet.Parse(b) != nil:
		s.out.Incomplete++
	default:
		if match := s.searchPacket(&packet); match != nil {
			match.Sequence, match.PacketId, match.AcceptedAt = uint64(x.Seqs[0]), string(packet.ID), wire.TimestampOf(x.AcceptedMs)
			s.out.Packets = append(s.out.Packets, match)
		}
	}
}

func (s *textSearch) searchPacket(packet *wire.Packet) *waystationv1.PacketMatch {
	match := cmp.Or(s.matchIn("packet_id", packet.ID), s.matchIn("kind", packet.Kind))
	packet.EachMetadata(func(k, v []byte) bool {
		match = cmp.Or(match, s.matchIn("metadata", slices.Concat(k, []byte("="), v)))
		return match == nil
	})
	if match != nil {
		return match
	}
	in, err := s.contents.open(waystationv1.ContentEncoding(packet.Encoding), packet.Content)
	complete := false
	if err == nil {
		match, complete = s.searchContent(in)
	}
	if match == nil && !complete {
		s.out.Incomplete++
	}
	return match
}

// searchContent searches the content in overlapping windows. The overlap is as long as a match with its excerpt, so a
// match near the end of a window is complete in the next window.
func (s *textSearch) searchContent(in io.Reader) (match *waystationv1.PacketMatch, complete bool) {
	overlap := s.text.Len() + 2*(excerptBytes+utf8.UTFMax)
	s.window = slices.Grow(s.window[:0], overlap+textChunkBytes)
	for read := 0; ; {
		n, err := in.Read(s.window[len(s.window):cap(s.window)])
		s.window, read, s.bytes = s.window[:len(s.window)+n], read+n, s.bytes+n
		last := err != nil || read > maxSearchedContent
		if !last && len(s.window) < cap(s.window) {
			continue
		}
		if at := s.text.Index(s.window); at >= 0 && (last || at+s.text.Len()+excerptBytes < len(s.window)) {
			return s.matchAt("content", s.window, at), true
		}
		if last {
			return nil, err == io.EOF //nolint:errorlint // Read does not wrap it
		}
		s.window = append(s.window[:0], s.window[len(s.window)-overlap:]...)
	}
}

func (s *textSearch) matchIn(field string, b []byte) *waystationv1.PacketMatch {
	if at := s.text.Index(b); at >= 0 {
		return s.matchAt(field, b, at)
	}
	return nil
}

func (s *textSearch) matchAt(field string, b []byte, at int) *waystationv1.PacketMatch {
	start, end := max(at-excerptBytes, 0), at+s.text.Len()
	for start < at && !utf8.RuneStart(b[start]) {
		start++
	}
	valid := func(b []byte) string { return strings.ToValidUTF8(string(b), "\uFFFD") }
	return &waystationv1.PacketMatch{Field: field, Before: valid(b[start:at]), Match: valid(b[at:end]), After: valid(excerpt.Head(b[end:], excerptBytes))}
}
