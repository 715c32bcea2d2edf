package server

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/internal/event"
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

// saveLostPackets writes what this node's replica of g has and its group has forgotten, unless
// that was done. The replica must not be deleted as long as it fails.
func (n *node) saveLostPackets(g storage.GroupID) error {
	missing, err := n.engine.Missing(g)
	if err != nil || missing == nil {
		return err
	}
	x := &lostPacketWriter{log: n.stores.log, group: g, missing: missing, cluster: n.member.Belonging().Cluster.String()}
	dir := filepath.Join(n.cfg.DataDir, lostDir)
	before, err := filepath.Glob(filepath.Join(escapeGlob(dir), x.filePrefix()+".*"))
	if _, done := n.savedLostFiles.Load(x.filePrefix()); err != nil || done {
		return err
	}
	if len(before) > 0 {
		return syncDir(dir) // the file is whole, but its name may not be durable yet
	}
	if err := x.save(dir); err != nil {
		return fmt.Errorf("save packets that the cluster has lost: %w", err)
	}
	n.savedLostFiles.Store(x.filePrefix(), true)
	log := n.logger.With(slog.String("what", x.groupLabel()), slog.Uint64("from_entry", missing.From), slog.Uint64("to_entry", missing.Last),
		slog.Int("packets", x.packets), slog.Int("other_commands", x.otherCommands))
	if missing.Before {
		log.Error("the cluster may have forgotten earlier entries as well: this node has truncated them from its log and cannot compare them",
			slog.Uint64("before_entry", missing.From))
	}
	if len(x.unreadable) > 0 {
		log.Error("ACKNOWLEDGED PACKETS ARE LOST: the cluster has forgotten these entries, and this node, which had them, cannot read them completely: "+
			"resend the packets that were accepted between the readable entries", slog.Any("entries", x.unreadable), slog.Any("err", x.firstReadErr),
			event.PacketsLost.Of(x.groupLabel()+", unreadable", fmt.Sprintf("%s: the cluster has forgotten %d entries that this node cannot read: see its log", x.groupLabel(), len(x.unreadable))))
	}
	switch {
	case x.file == "":
		log.Error("the cluster has forgotten acknowledged entries, because a node came back with an old data folder: there are no packets among them")
	case x.packets+x.otherCommands > 0:
		log.Error("THE CLUSTER HAS LOST ACKNOWLEDGED PACKETS, because a node came back with an old data folder: this node has kept them; "+
			"send them again with `waystation dead import --same-ids FILE`, then remove the file", slog.String("file", x.file),
			event.PacketsLost.Of(x.file, fmt.Sprintf("%s: a node came back with an old data folder; %d acknowledged packets are kept in %s", x.groupLabel(), x.packets, x.file)))
	}
	return nil
}

// escapeGlob is a path in which Glob sees no pattern.
func escapeGlob(path string) string {
	return strings.NewReplacer(`[`, `\[`, `*`, `\*`, `?`, `\?`).Replace(path)
}

// countLostPackets counts what lies in the files below a data folder, by their names: whoever
// has sent the packets again removes them. unread are entries that could not be read whole.
func countLostPackets(dir string) (packets, files, unread int) {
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

// lossProblem says that packets wait to be sent again.
func (n *node) lossProblem() string {
	packets, files, unread := countLostPackets(n.cfg.DataDir)
	if files == 0 {
		return ""
	}
	also := ""
	if unread > 0 {
		also = fmt.Sprintf(", and those in %d entries that cannot be read", unread)
	}
	return fmt.Sprintf("the cluster lost %d acknowledged packets%s: see %s on this node", packets, also, filepath.Join(n.cfg.DataDir, lostDir))
}

// registerLostMetric registers the metric.
func registerLostMetric(dir string, reg prometheus.Registerer) error {
	return reg.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "waystation_lost_packets",
		Help: "Acknowledged packets that the cluster has forgotten and this node has kept in files: send them again, and remove the files.",
	}, func() float64 {
		packets, files, _ := countLostPackets(dir)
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
