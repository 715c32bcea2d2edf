// Package deadfile defines the lines of JSON that `dead export` writes and `dead import` reads. A node
// writes the packets that it has lost in the same form.
package deadfile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/days"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// A node uses these reasons in its file of lost packets. "unconfirmed" means that the packet's sender may never have got a receipt.
const (
	ReasonLost        = "lost"
	ReasonUnconfirmed = "unconfirmed"
)

// Line is one line of an export. It holds a packet and the reason why that packet is dead. An import sends only the packet.
type Line struct {
	Namespace       string            `json:"namespace,omitempty"` // an export omits the default one
	RepoID          string            `json:"repo_id"`
	PacketID        string            `json:"packet_id,omitempty"`
	Content         []byte            `json:"content"`
	Text            string            `json:"text,omitempty"` // alternative to Content, for files written by hand
	ContentEncoding string            `json:"content_encoding,omitempty"`
	Metadata        map[string]string `json:"metadata,omitempty"`
	Priority        string            `json:"priority,omitempty"`
	Kind            string            `json:"kind,omitempty"`
	CreatedAt       time.Time         `json:"created_at,omitzero"`
	Traceparent     string            `json:"traceparent,omitempty"`
	Cost            uint32            `json:"cost,omitempty"`
	Unordered       bool              `json:"unordered,omitempty"`
	IDByContent     bool              `json:"id_by_content,omitempty"` // an import uses this field only if the packet gets no other id
	IDWindow        string            `json:"id_window,omitempty"`     // an import uses this field only if the packet keeps its id
	ForgetIdle      bool              `json:"forget_idle,omitempty"`
	Depth           uint32            `json:"depth,omitempty"` // an imported packet starts at depth 0
	// Only a lost timer has these two. A dead letter's timer has fired already.
	Timer   string    `json:"timer,omitempty"`
	TimerAt time.Time `json:"timer_at,omitzero"`

	ClusterID string    `json:"cluster_id,omitempty"`
	Group     string    `json:"group,omitempty"`
	Sequence  uint64    `json:"sequence,string,omitempty"`
	Reason    string    `json:"reason,omitempty"`
	Attempts  uint32    `json:"attempts,omitempty"`
	At        time.Time `json:"at,omitzero"`
	Failures  []Failure `json:"failures,omitempty"`

	FirstSequence uint64 `json:"first_sequence,string,omitempty"`
	Worker        string `json:"worker,omitempty"`
	WorkerVersion string `json:"worker_version,omitempty"`
}

// Failure is one failed attempt.
type Failure struct {
	At            time.Time `json:"at"`
	Error         string    `json:"error"`
	Silent        bool      `json:"silent,omitempty"`
	Worker        string    `json:"worker,omitempty"`
	WorkerVersion string    `json:"worker_version,omitempty"`
}

// LineOf returns a line with the fields of a packet. It does not copy the content or the metadata.
func LineOf(p *waystationv1.CodePacket) Line {
	l := Line{
		RepoID: p.GetRepoId(), PacketID: p.GetPacketId(), Content: p.GetContent(), Metadata: p.GetMetadata(),
		ContentEncoding: client.ContentEncoding(p.GetContentEncoding()).String(), Priority: client.Priority(p.GetPriority()).String(),
		Kind: p.GetKind(), Traceparent: p.GetTraceparent(),
		Cost: p.GetCost(), Unordered: p.GetUnordered(), IDByContent: p.GetIdByContent(), ForgetIdle: p.GetForgetIdle(), Depth: p.GetDepth(),
	}
	if window := p.GetIdWindow().AsDuration(); window != 0 {
		l.IDWindow = window.String()
	}
	if p.GetCreatedAt() != nil {
		l.CreatedAt = p.GetCreatedAt().AsTime()
	}
	return l
}

// Packet returns the line's packet. It fails if the priority, the encoding or the id window is invalid.
func (l *Line) Packet() (client.Packet, error) {
	priority, priorityErr := valueOf("priority", l.Priority, wire.PriorityNames())
	encoding, encodingErr := valueOf("content_encoding", l.ContentEncoding, wire.EncodingNames())
	window, windowErr := days.Parse(cmp.Or(l.IDWindow, "0s"))
	if windowErr != nil {
		windowErr = fmt.Errorf("id_window: %q: want a duration such as 300s", l.IDWindow)
	}
	return client.Packet{
		RepoID: l.RepoID, PacketID: l.PacketID, Content: l.Content, Metadata: l.Metadata,
		ContentEncoding: client.ContentEncoding(encoding), Priority: client.Priority(priority),
		Kind: l.Kind, CreatedAt: l.CreatedAt, Traceparent: l.Traceparent,
		Cost: l.Cost, Unordered: l.Unordered, IDByContent: l.IDByContent && l.PacketID == "", IDWindow: window, ForgetIdle: l.ForgetIdle,
		Timer: l.Timer, TimerAt: l.TimerAt,
	}, cmp.Or(priorityErr, encodingErr, windowErr)
}

// valueOf returns the value of an enum. An empty name stands for 0.
func valueOf(field, name string, names []string) (int, error) {
	i := slices.IndexFunc(names, func(known string) bool { return name == "" || strings.EqualFold(known, name) })
	if i < 0 {
		return 0, fmt.Errorf("%s: %q: want one of %v", field, name, names)
	}
	return i, nil
}
