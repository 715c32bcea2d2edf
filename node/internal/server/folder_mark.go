package server

import (
	"log/slog"
	"sync"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/storage"
)

// folderMark remembers the feature level for which this process has marked the data folder.
type folderMark struct {
	sync.Mutex // held across the write, so that a lower format cannot replace a higher one
	level      uint32
}

// markDataFolder makes builds that do not know a feature level refuse the data folder. Such a build
// would apply entries by its older rules until the cluster rejected it.
func (n *node) markDataFolder(level uint32) error {
	n.folderMark.Lock()
	defer n.folderMark.Unlock()
	if level < feature.Oldest || level <= n.folderMark.level {
		return nil
	}
	if err := n.stores.markFormat(storage.StateFormatOf(level)); err != nil {
		return err
	}
	n.folderMark.level = level
	return nil
}

// markAtStart records the feature level in the data folder, so that older versions refuse to open it. This matters if the node is about to
// create a cluster, or was down when the level was raised. If the write fails, for example on a full disk, Admin.Reconcile tries again.
func (n *node) markAtStart(founder bool) {
	level := n.meta.View().Cluster.FeatureLevel
	if founder && n.stores.id.Boot == 1 {
		level = n.targetLevel
	}
	if err := n.markDataFolder(level); err != nil {
		n.logger.Warn("the data folder is not marked for this version yet", slog.Any("error", err))
	}
}
