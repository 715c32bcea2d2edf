package work

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/wire"
)

const stateFileVariable = "WAYSTATION_STATE_FILE"

// stateFile holds a repository's state while a command runs. It has a private folder, so that the command can also replace it by
// renaming another file.
type stateFile struct{ path string }

func newStateFile(d *client.Delivery) (stateFile, error) {
	dir, err := os.MkdirTemp("", "waystation-state-")
	if err != nil {
		return stateFile{}, err
	}
	f := stateFile{filepath.Join(dir, "state")}
	if err = os.WriteFile(f.path, d.State(), 0o600); err != nil {
		f.remove()
	}
	return f, err
}

func (f stateFile) remove() { _ = os.RemoveAll(filepath.Dir(f.path)) }

// attachTo sets d's state if the command has changed the file. A missing or empty file deletes the state.
func (f stateFile) attachTo(d *client.Delivery) error {
	state, err := f.read()
	switch {
	case err != nil:
		return fmt.Errorf("read %s: %w", stateFileVariable, err)
	case len(state) > wire.MaxStateBytes:
		return client.Dead(fmt.Errorf("%w: %s has more than %d bytes: store the data elsewhere, and keep a reference",
			client.ErrStateTooLarge, stateFileVariable, wire.MaxStateBytes))
	case !bytes.Equal(state, d.State()):
		d.SetState(state)
	}
	return nil
}

func (f stateFile) read() ([]byte, error) {
	switch info, err := os.Stat(f.path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err == nil && !info.Mode().IsRegular():
		return nil, errors.New("the command has replaced it with something that is not a plain file")
	}
	file, err := os.Open(f.path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, wire.MaxStateBytes+1))
}
