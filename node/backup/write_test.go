package backup

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// If a node stops in the middle of a group, the group is requested again, and its file has nothing
// from the first attempt.
func TestWriteAgain(t *testing.T) {
	tries := 0
	from := func(_ context.Context, group uint32, each func(*waystationv1.ExportGroupResponse) error) error {
		head := &waystationv1.GroupHead{Group: group, Partitions: 1, Index: 7, ClusterId: []byte{1}, ClusterName: "c"}
		err := each(&waystationv1.ExportGroupResponse{Head: head})
		if tries++; tries == 1 {
			return errors.Join(err, each(&waystationv1.ExportGroupResponse{Data: []byte("half")}), ErrRetry)
		}
		return errors.Join(err, each(&waystationv1.ExportGroupResponse{Data: []byte("whole")}))
	}
	dir := t.TempDir()
	m, err := Write(t.Context(), dir, 1, from, func(File) {})
	if err != nil || tries != 3 {
		t.Fatalf("after %d tries: %v", tries, err)
	}
	if err := verifyChecksums(dir, m); err != nil {
		t.Error(err)
	}
	data, err := os.ReadFile(filepath.Join(dir, m.Files[1].Name))
	if err != nil || !bytes.HasSuffix(data, []byte("whole")) || bytes.Contains(data, []byte("half")) {
		t.Errorf("the file that was begun twice: %q, %v", data, err)
	}
}
