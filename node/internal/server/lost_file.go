package server

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup/deadfile"
	"github.com/waystation/waystation/storage"
)

// lostPacketWriter writes the lost entries of one raft group to a file.
type lostPacketWriter struct {
	log     entryReader
	group   storage.RaftGroupID
	missing *cluster.DivergenceError
	cluster string
	names   namespace.Names
	// numbering translates the raft group into the number that users know.
	numbering meta.Cluster

	unconfirmedFromMs int64 // see unconfirmedFrom

	file                   string // empty: there was nothing to write
	packets, otherCommands int
	unreadable             []uint64 // indexes of damaged entries
	firstReadErr           error
}

// entryReader is the part of raftlog.Log that lostPacketWriter needs.
type entryReader interface {
	Entries(g storage.RaftGroupID, lo, hi, maxBytes uint64) ([]storage.Entry, error)
	Salvage(g storage.RaftGroupID, index uint64) ([]byte, error)
}

func (lw *lostPacketWriter) groupLabel() string {
	return raftGroupNames(&lw.numbering, []storage.RaftGroupID{lw.group})
}

// filePrefix returns the start of the file's name. It has the partition's id, because a doubling changes the number, and the file must be found again.
func (lw *lostPacketWriter) filePrefix() string {
	byID := raftGroupNames(&meta.Cluster{}, []storage.RaftGroupID{lw.group})
	return fmt.Sprintf("%s.entries-%d-%d", strings.ReplaceAll(byID, " ", "-"), lw.missing.From, lw.missing.Last)
}

// save writes a temporary file and renames it, so that the final file is always complete.
func (lw *lostPacketWriter) save(dir string) (err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, ".new-*")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil || lw.file == "" {
			err = errors.Join(err, os.Remove(f.Name()))
		}
	}()
	w := bufio.NewWriter(f)
	lw.unconfirmedFromMs = lw.unconfirmedFrom()
	err = lw.write(w)
	if err = errors.Join(err, w.Flush(), f.Sync(), f.Close()); err != nil {
		return err
	}
	ending := "jsonl"
	if lw.group == meta.MetaGroup {
		ending = "txt"
	}
	if len(lw.unreadable) > 0 {
		ending = fmt.Sprintf("unreadable-%d.%s", len(lw.unreadable), ending)
	} else if lw.packets == 0 && ending == "jsonl" || lw.otherCommands == 0 && ending == "txt" {
		return nil
	}
	file := filepath.Join(dir, fmt.Sprintf("%s.packets-%d.%s", lw.filePrefix(), lw.packets, ending))
	if err := os.Rename(f.Name(), file); err != nil {
		return err
	}
	lw.file = file
	return storage.SyncDir(dir)
}

// maxReceiptDelay is the time after which the sender of an accepted packet is assumed to have its
// receipt.
const maxReceiptDelay = time.Second

// unconfirmedFrom returns the log time from which packets may have been in flight when the log
// ended. Their senders may have received no receipt and sent them again, to a cluster that could
// not recognize the duplicates.
func (lw *lostPacketWriter) unconfirmedFrom() int64 {
	for at := lw.missing.Last; at >= lw.missing.From; at-- {
		entries, err := lw.log.Entries(lw.group, at, at+1, mib)
		if err != nil || len(entries) == 0 || len(entries[0].Data) == 0 || replica.IsConfChange(&entries[0]) {
			continue
		}
		if env, _, err := envelope.Parse(entries[0].Data); err == nil {
			return env.TimeMs - maxReceiptDelay.Milliseconds()
		}
	}
	return 0
}

// write writes one line for each packet, or for each command of meta. It skips and records damaged
// data, because the replica has to be replaced in any case.
func (lw *lostPacketWriter) write(w io.Writer) error {
	for at := lw.missing.From; at <= lw.missing.Last; {
		entries, err := lw.log.Entries(lw.group, at, lw.missing.Last+1, mib)
		if err != nil {
			entries, err = lw.log.Entries(lw.group, at, at+1, mib)
		}
		if errors.Is(err, storage.ErrUnavailable) {
			return nil // the last entries were not synced, and a crash lost them
		}
		if errors.Is(err, storage.ErrCorrupt) {
			lw.markUnreadable(at, err)
			data, _ := lw.log.Salvage(lw.group, at) // on error there is nothing to save
			entries, err = []storage.Entry{{Index: at, Data: data}}, nil
		}
		if err != nil {
			return fmt.Errorf("read entry %d: %w", at, err)
		}
		for i := range entries {
			text, err := lw.formatEntry(&entries[i])
			if err != nil {
				lw.markUnreadable(entries[i].Index, err)
			}
			if _, err := w.Write(text); err != nil {
				return err
			}
		}
		at += uint64(len(entries))
	}
	return nil
}

// markUnreadable records that an entry cannot be read completely.
func (lw *lostPacketWriter) markUnreadable(index uint64, err error) {
	if n := len(lw.unreadable); n > 0 && lw.unreadable[n-1] == index {
		return
	}
	if lw.unreadable = append(lw.unreadable, index); lw.firstReadErr == nil {
		lw.firstReadErr = err
	}
}

// formatEntry returns the lines for the readable part of one entry.
func (lw *lostPacketWriter) formatEntry(e *storage.Entry) ([]byte, error) {
	if len(e.Data) == 0 || replica.IsConfChange(e) {
		return nil, nil
	}
	env, _, err := envelope.Parse(e.Data)
	if err != nil {
		return nil, err
	}
	if lw.group == meta.MetaGroup {
		text, err := meta.Describe(e.Data)
		if err != nil || text == "" {
			return nil, err
		}
		lw.otherCommands++
		return []byte(text + "\n"), nil
	}
	var lines bytes.Buffer
	enc := json.NewEncoder(&lines)
	others, err := repository.EachPacket(e.Data, func(ns namespace.ID, offset int, raw []byte) error {
		p := &waystationv1.CodePacket{}
		if err := proto.Unmarshal(raw, p); err != nil {
			return err
		}
		lw.packets++
		l := lw.packetLine(p, fmt.Sprintf("%d/%d/%d", lw.group-1, e.Index, offset), time.UnixMilli(env.TimeMs).UTC())
		l.Namespace = lw.namespaceName(ns)
		if p.GetPacketId() == "" && (e.Index > lw.missing.Commit || env.TimeMs >= lw.unconfirmedFromMs) {
			l.Reason = deadfile.ReasonUnconfirmed
		}
		return enc.Encode(l)
	})
	lw.otherCommands += others
	return lines.Bytes(), err
}

// namespaceName returns the name of a lost packet's namespace, or "" for the default one. A deleted
// namespace gets a name of its own, so that its packets are not imported into another by accident.
func (lw *lostPacketWriter) namespaceName(id namespace.ID) string {
	if id == namespace.Default {
		return ""
	}
	if name, _, ok := lw.names.Split(id.Qualify("")); ok {
		return name
	}
	return fmt.Sprintf("lost-%d", id)
}

// packetLine converts a packet to a line. A packet without an id gets a deterministic one, so that
// importing it twice stores it once. A named timer cannot have an id, and replaces itself.
func (lw *lostPacketWriter) packetLine(p *waystationv1.CodePacket, where string, at time.Time) *deadfile.Line {
	id := p.GetPacketId()
	if pos := p.GetPosition(); id == "" && pos != nil {
		where = fmt.Sprintf("%s/%d/%d", pos.GetProducer(), pos.GetEpoch(), pos.GetSequence())
	}
	id = cmp.Or(id, "lost/"+lw.cluster+"/"+where)
	l := deadfile.LineOf(p)
	l.PacketID, l.ClusterID, l.Reason, l.At = id, lw.cluster, deadfile.ReasonLost, at
	if l.Timer = p.GetTimer(); l.Timer != "" {
		l.PacketID = ""
	}
	if in := p.GetTimerIn().AsDuration(); in > 0 {
		l.TimerAt = at.Add(in + time.Millisecond) // as in Apply, because log time is rounded down
	} else if p.GetTimerAt() != nil {
		l.TimerAt = p.GetTimerAt().AsTime()
	}
	return &l
}
