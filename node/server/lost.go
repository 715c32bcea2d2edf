package server

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/event"
	"github.com/waystation/waystation/messages/envelope"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/storage"
)

// When a majority of a group's nodes has forgotten acknowledged packets (a data folder was
// rolled back, and nobody was there who knew), the group goes on without them. A node that
// comes back and still has them writes them into files below its data folder before its
// replica is replaced: `dead import --same-ids` sends them again. As long as there are such
// files, the node's state and a metric say so.

// lostDir is where the files lie.
const lostDir = "lost"

// Unconfirmed is the reason of a packet whose sender may not have got a receipt, and may have sent it again. `dead import` says so.
const Unconfirmed = "unconfirmed"

// lostLine is one packet in such a file, as `dead export` writes it.
type lostLine struct {
	RepoID          string            `json:"repo_id"`
	PacketID        string            `json:"packet_id"`
	Content         []byte            `json:"content"`
	ContentEncoding string            `json:"content_encoding,omitempty"`
	Metadata        map[string]string `json:"metadata,omitempty"`
	Priority        string            `json:"priority,omitempty"`
	Kind            string            `json:"kind,omitempty"`
	CreatedAt       time.Time         `json:"created_at,omitzero"`
	Traceparent     string            `json:"traceparent,omitempty"`

	ClusterID string    `json:"cluster_id"`
	Reason    string    `json:"reason"`
	At        time.Time `json:"at"` // when it was accepted
}

// setAside writes what this node's replica of g has and its group has forgotten, unless
// that was done. The replica must not be deleted as long as it fails.
func (n *node) setAside(g storage.GroupID) error {
	missing, err := n.engine.Missing(g)
	if err != nil || missing == nil {
		return err
	}
	x := &aside{log: n.stores.log, group: g, missing: missing, cluster: n.member.Belonging().Cluster.String()}
	dir := filepath.Join(n.cfg.DataDir, lostDir)
	before, err := filepath.Glob(filepath.Join(globbed(dir), x.name()+".*"))
	if _, done := n.aside.Load(x.name()); err != nil || done {
		return err
	}
	if len(before) > 0 {
		return syncDir(dir) // the file is whole, but its name may not be durable yet
	}
	if err := x.save(dir); err != nil {
		return fmt.Errorf("set packets aside that are missing in the cluster: %w", err)
	}
	n.aside.Store(x.name(), true)
	log := n.logger.With(slog.String("what", x.what()), slog.Uint64("from_entry", missing.From), slog.Uint64("to_entry", missing.Last),
		slog.Int("packets", x.packets), slog.Int("other_commands", x.others))
	if missing.Before {
		log.Error("the cluster may have forgotten earlier entries as well: this node has cut them off its log, and cannot compare them",
			slog.Uint64("before_entry", missing.From))
	}
	if len(x.unread) > 0 {
		log.Error("ACKNOWLEDGED PACKETS ARE LOST: the cluster has forgotten these entries, and this node, which had them, cannot read them whole: "+
			"have the packets sent again that were accepted between the others", slog.Any("entries", x.unread), slog.Any("err", x.why),
			event.PacketsLost.Of(x.what()+", unreadable", fmt.Sprintf("%s: the cluster has forgotten %d entries that this node cannot read: see its log", x.what(), len(x.unread))))
	}
	switch {
	case x.file == "":
		log.Error("the cluster has forgotten acknowledged entries, because a node came back with an old data folder: there are no packets among them")
	case x.packets+x.others > 0:
		log.Error("THE CLUSTER HAS LOST ACKNOWLEDGED PACKETS, because a node came back with an old data folder: this node has kept them; "+
			"send them again with `waystation dead import --same-ids FILE`, then remove the file", slog.String("file", x.file),
			event.PacketsLost.Of(x.file, fmt.Sprintf("%s: a node came back with an old data folder; %d acknowledged packets are kept in %s", x.what(), x.packets, x.file)))
	}
	return nil
}

// globbed is a path in which Glob sees no pattern.
func globbed(path string) string {
	return strings.NewReplacer(`[`, `\[`, `*`, `\*`, `?`, `\?`).Replace(path)
}

// aside writes one group's file.
type aside struct {
	log     entryReader
	group   storage.GroupID
	missing *cluster.Contradicted
	cluster string

	doubtful int64 // in ms: what was accepted from then on may have been sent again, see doubts

	file            string // empty: there was nothing to write
	packets, others int
	unread          []uint64 // entries that are damaged, why the first one is
	why             error
}

// entryReader is what is needed of a log.
type entryReader interface {
	Entries(g storage.GroupID, lo, hi, maxBytes uint64) ([]storage.Entry, error)
	Salvage(g storage.GroupID, index uint64) ([]byte, error)
}

func (x *aside) what() string {
	if x.group == meta.MetaGroup {
		return "cluster state"
	}
	return fmt.Sprintf("partition %d", x.group-1)
}

// name is how the file's name begins.
func (x *aside) name() string {
	return fmt.Sprintf("%s.entries-%d-%d", strings.ReplaceAll(x.what(), " ", "-"), x.missing.From, x.missing.Last)
}

// save writes the file under another name first, so that it is whole if it is there.
func (x *aside) save(dir string) (err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, ".new-*")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil || x.file == "" {
			err = errors.Join(err, os.Remove(f.Name()))
		}
	}()
	w := bufio.NewWriter(f)
	x.doubtful = x.doubts()
	err = x.write(w)
	if err = errors.Join(err, w.Flush(), f.Sync(), f.Close()); err != nil {
		return err
	}
	ending := "jsonl"
	if x.group == meta.MetaGroup {
		ending = "txt"
	}
	if len(x.unread) > 0 {
		ending = fmt.Sprintf("unreadable-%d.%s", len(x.unread), ending)
	} else if x.packets == 0 && ending == "jsonl" || x.others == 0 && ending == "txt" {
		return nil
	}
	file := filepath.Join(dir, fmt.Sprintf("%s.packets-%d.%s", x.name(), x.packets, ending))
	if err := os.Rename(f.Name(), file); err != nil {
		return err
	}
	x.file = file
	return syncDir(dir)
}

// write writes a line for each packet, or for each command of the cluster's own state. What
// is damaged is left out and noted: the replica is to be replaced all the same.
func (x *aside) write(w io.Writer) error {
	for at := x.missing.From; at <= x.missing.Last; {
		entries, err := x.log.Entries(x.group, at, x.missing.Last+1, mib)
		if err != nil {
			entries, err = x.log.Entries(x.group, at, at+1, mib)
		}
		if errors.Is(err, storage.ErrUnavailable) {
			return nil // a crash took the last ones, which were not synced
		}
		if errors.Is(err, storage.ErrCorrupt) {
			x.note(at, err)
			data, _ := x.log.Salvage(x.group, at) // without any there is nothing to keep
			entries, err = []storage.Entry{{Index: at, Data: data}}, nil
		}
		if err != nil {
			return fmt.Errorf("read entry %d: %w", at, err)
		}
		for i := range entries {
			text, err := x.entry(&entries[i])
			if err != nil {
				x.note(entries[i].Index, err)
			}
			if _, err := w.Write(text); err != nil {
				return err
			}
		}
		at += uint64(len(entries))
	}
	return nil
}

// receiptWithin is how long before the end of a log its packets' senders certainly had their receipts.
const receiptWithin = time.Second

// doubts returns from when on packets may have been accepted whose senders got no receipt: those that were under way when the log ended. A sender
// without a receipt has sent its packet again, to a cluster that did not know it.
func (x *aside) doubts() int64 {
	for at := x.missing.Last; at >= x.missing.From; at-- {
		entries, err := x.log.Entries(x.group, at, at+1, mib)
		if err != nil || len(entries) == 0 || len(entries[0].Data) == 0 || replica.IsConfChange(&entries[0]) {
			continue
		}
		if env, _, err := envelope.Parse(entries[0].Data); err == nil {
			return env.TimeMs - receiptWithin.Milliseconds()
		}
	}
	return 0
}

// note keeps in mind that an entry cannot be read whole.
func (x *aside) note(index uint64, err error) {
	if n := len(x.unread); n > 0 && x.unread[n-1] == index {
		return
	}
	if x.unread = append(x.unread, index); x.why == nil {
		x.why = err
	}
}

// entry returns the lines for one entry, as far as it can be read.
func (x *aside) entry(e *storage.Entry) ([]byte, error) {
	if len(e.Data) == 0 || replica.IsConfChange(e) {
		return nil, nil
	}
	env, _, err := envelope.Parse(e.Data)
	if err != nil {
		return nil, err
	}
	if x.group == meta.MetaGroup {
		text, err := meta.Describe(e.Data)
		if err != nil || text == "" {
			return nil, err
		}
		x.others++
		return []byte(text + "\n"), nil
	}
	var lines bytes.Buffer
	enc := json.NewEncoder(&lines)
	others, err := repository.EachPacket(e.Data, func(offset int, raw []byte) error {
		p := &waystationv1.CodePacket{}
		if err := proto.Unmarshal(raw, p); err != nil {
			return err
		}
		x.packets++
		l := x.line(p, fmt.Sprintf("%d/%d/%d", x.group-1, e.Index, offset), time.UnixMilli(env.TimeMs).UTC())
		if p.GetPacketId() == "" && (e.Index > x.missing.Commit || env.TimeMs >= x.doubtful) {
			l.Reason = Unconfirmed
		}
		return enc.Encode(l)
	})
	x.others += others
	return lines.Bytes(), err
}

// line gives each packet an id that is the same whenever it is sent again.
func (x *aside) line(p *waystationv1.CodePacket, where string, at time.Time) *lostLine {
	id := p.GetPacketId()
	if pos := p.GetPosition(); id == "" && pos != nil {
		where = fmt.Sprintf("%s/%d/%d", pos.GetProducer(), pos.GetEpoch(), pos.GetSequence())
	}
	if id == "" {
		id = "lost/" + x.cluster + "/" + where
	}
	l := &lostLine{
		RepoID: p.GetRepoId(), PacketID: id, Content: p.GetContent(), Metadata: p.GetMetadata(), Kind: p.GetKind(), Traceparent: p.GetTraceparent(),
		Priority:        strings.ToLower(p.GetPriority().String()),
		ContentEncoding: strings.ToLower(p.GetContentEncoding().String()),
		ClusterID:       x.cluster, Reason: "lost", At: at,
	}
	if p.GetCreatedAt() != nil {
		l.CreatedAt = p.GetCreatedAt().AsTime()
	}
	return l
}

// lostPackets counts what lies in the files below a data folder, by their names: whoever
// has sent the packets again removes them. unread are entries that could not be read whole.
func lostPackets(dir string) (packets, files, unread int) {
	all, err := os.ReadDir(filepath.Join(dir, lostDir))
	if err != nil {
		return 0, 0, 0 // there is no such folder, mostly
	}
	for _, f := range all {
		_, rest, found := strings.Cut(f.Name(), ".packets-")
		n := 0
		if _, err := fmt.Sscanf(rest, "%d.", &n); found && err == nil {
			packets, files = packets+n, files+1
		}
		_, rest, found = strings.Cut(rest, ".unreadable-")
		if _, err := fmt.Sscanf(rest, "%d.", &n); found && err == nil {
			unread += n
		}
	}
	return packets, files, unread
}

// lossTrouble says that packets wait to be sent again.
func (n *node) lossTrouble() string {
	packets, files, unread := lostPackets(n.cfg.DataDir)
	if files == 0 {
		return ""
	}
	also := ""
	if unread > 0 {
		also = fmt.Sprintf(", and those in %d entries that cannot be read", unread)
	}
	return fmt.Sprintf("the cluster lost %d acknowledged packets%s: see %s on this node", packets, also, filepath.Join(n.cfg.DataDir, lostDir))
}

// watchLost registers the metric.
func watchLost(dir string, reg prometheus.Registerer) error {
	return reg.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "waystation_lost_packets",
		Help: "Acknowledged packets that the cluster has forgotten and this node has kept in files: send them again, and remove the files.",
	}, func() float64 {
		packets, files, _ := lostPackets(dir)
		return float64(max(packets, files)) // the cluster's own state has no packets
	}))
}

// syncDir makes a renamed file's name durable.
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	err = d.Sync()
	if errors.Is(err, fs.ErrInvalid) || errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	return errors.Join(err, d.Close())
}
