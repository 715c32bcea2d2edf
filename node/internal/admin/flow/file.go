package flow

import (
	"bufio"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"time"

	"google.golang.org/protobuf/encoding/protodelim"

	"github.com/waystation/waystation/internal/cadence"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/storage"
)

const (
	// fileName is the name of the history file in the data folder. The file is a gzip stream of length-prefixed FlowHistory
	// messages. gzip provides the checksum.
	fileName = "group-history"
	// saveInterval is the time between two saves. If all nodes crash, at most this much history is lost.
	saveInterval = 30 * time.Minute
)

func (t *Tracker) path() string { return t.cfg.Disk.PathJoin(t.cfg.Dir, fileName) }

// load reads the saved histories. It ignores the whole file if any part is damaged.
func (t *Tracker) load() {
	list, err := t.read()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.cfg.Logger.Warn("the groups' history is dropped: it is copied from other nodes, or else the forecasts start anew",
			slog.String("file", t.path()), slog.Any("error", err))
		_ = t.cfg.Disk.Remove(t.path()) // if this fails, the next save replaces the file
	}
	for _, x := range list {
		t.merge(x)
	}
}

func (t *Tracker) read() (list []*peerv1.FlowHistory, err error) {
	f, err := t.cfg.Disk.Open(t.path())
	if err != nil {
		return nil, err
	}
	defer f.Close()
	unzipped, err := gzip.NewReader(f)
	if err != nil {
		return nil, err
	}
	for r := bufio.NewReader(unzipped); len(list) <= maxHistories; {
		x := &peerv1.FlowHistory{}
		if err := protodelim.UnmarshalFrom(r, x); errors.Is(err, io.EOF) {
			return list, nil
		} else if err != nil {
			return nil, err
		}
		list = append(list, x)
	}
	return nil, fmt.Errorf("more than %d groups", maxHistories)
}

// saveLoop saves the histories regularly, and once more when ctx ends.
func (t *Tracker) saveLoop(ctx context.Context) {
	for running := true; running; {
		running = cadence.Sleep(ctx, saveInterval)
		if err := t.save(); err != nil {
			_ = t.cfg.Disk.Remove(t.path() + ".tmp") // remove the partial file, because it may have filled the disk
			t.cfg.Logger.Warn("the groups' history is not saved", slog.String("file", t.path()), slog.Any("error", err))
		}
	}
}

// save replaces the file atomically. It writes nothing if there are no histories. An old file can stay, because its
// histories have expired or belong to deleted groups.
func (t *Tracker) save() error {
	page := t.page(0)
	if len(page) == 0 {
		return nil
	}
	return storage.ReplaceFile(t.cfg.Disk, t.cfg.Dir, fileName, func(w io.Writer) error { return t.write(w, page) })
}

// write writes all histories, compressed with gzip. The caller passes the first page of them, and write fetches the other pages.
func (t *Tracker) write(to io.Writer, page []*peerv1.FlowHistory) error {
	buffered := bufio.NewWriterSize(to, 64<<10)
	zipped, _ := gzip.NewWriterLevel(buffered, gzip.BestSpeed) // the level is valid
	for ; len(page) > 0; page = t.page(page[len(page)-1].GetGroup()) {
		for _, x := range page {
			if _, err := protodelim.MarshalTo(zipped, x); err != nil {
				return err
			}
		}
	}
	return errors.Join(zipped.Close(), buffered.Flush())
}
