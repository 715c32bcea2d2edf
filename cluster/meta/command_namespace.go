package meta

import (
	"encoding/binary"
	"fmt"

	"github.com/waystation/waystation/internal/protocol/namespace"
)

// These are the kinds of the namespace commands. The values are stored on disk, so never reuse a value.
const (
	kindCreateNamespace = 14
	kindSetNamespace    = 15
	kindDropNamespace   = 16
	kindDropProducers   = 17
)

// CreateNamespace creates a namespace. A retry is recognised and changes nothing.
type CreateNamespace struct {
	Name     string
	Settings []byte
}

// SetNamespace changes the settings of a namespace that has this Version. A retry is recognised and
// changes nothing.
type SetNamespace struct {
	ID       namespace.ID
	Version  uint32
	Settings []byte
}

// DropNamespace deletes a namespace with its consumer groups and schedules. A retry changes nothing.
type DropNamespace struct{ ID namespace.ID }

// DropProducers deletes the records of producers whose namespaces were deleted. Names are stored
// names, in ascending order. A retry changes nothing.
type DropProducers struct{ Names []string }

// maxDroppedProducers limits the names of one DropProducers.
const maxDroppedProducers = 512

func (c *CreateNamespace) kind() uint8 { return kindCreateNamespace }
func (c *SetNamespace) kind() uint8    { return kindSetNamespace }
func (c *DropNamespace) kind() uint8   { return kindDropNamespace }
func (c *DropProducers) kind() uint8   { return kindDropProducers }

func (c *CreateNamespace) append(b []byte) []byte {
	return appendBytes(appendName(append(b, version1), c.Name), c.Settings)
}

func (c *SetNamespace) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(append(b, version1), uint32(c.ID))
	return appendBytes(binary.BigEndian.AppendUint32(b, c.Version), c.Settings)
}

func (c *DropNamespace) append(b []byte) []byte {
	return binary.BigEndian.AppendUint32(append(b, version1), uint32(c.ID))
}

func (c *DropProducers) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint16(append(b, version1), uint16(len(c.Names)))
	for _, name := range c.Names {
		b = appendName(b, name)
	}
	return b
}

func readCreateNamespace(d *decoder) Command {
	return &CreateNamespace{Name: d.name(), Settings: d.bytes()}
}

func readSetNamespace(d *decoder) Command {
	return &SetNamespace{ID: namespace.ID(d.Uint32()), Version: d.Uint32(), Settings: d.bytes()}
}

func readDropNamespace(d *decoder) Command { return &DropNamespace{ID: namespace.ID(d.Uint32())} }

func readDropProducers(d *decoder) Command {
	c := &DropProducers{}
	for n := d.Uint16(); n > 0 && d.Err() == nil; n-- {
		c.Names = append(c.Names, d.name())
	}
	return c
}

func (c *CreateNamespace) validate() error {
	if err := namespace.CheckName(c.Name); err != nil {
		return fmt.Errorf("%w: namespace: %w", ErrInvalid, err)
	}
	return validateNamespaceSettings(c.Settings)
}

func (c *SetNamespace) validate() error { return validateNamespaceSettings(c.Settings) }

func validateNamespaceSettings(settings []byte) error {
	if len(settings) > maxSettings {
		return fmt.Errorf("%w: namespace settings: must be at most %d bytes", ErrInvalid, maxSettings)
	}
	return nil
}

func (c *DropNamespace) validate() error {
	if c.ID == namespace.Default {
		return fmt.Errorf("%w: the default namespace cannot be deleted", ErrInvalid)
	}
	return nil
}

func (c *DropProducers) validate() error {
	if len(c.Names) > maxDroppedProducers {
		return fmt.Errorf("%w: producers: must be at most %d", ErrInvalid, maxDroppedProducers)
	}
	for i, name := range c.Names {
		if !validStoredName(name, maxProducerName) || i > 0 && name <= c.Names[i-1] {
			return fmt.Errorf("%w: producers: must be stored names in ascending order", ErrInvalid)
		}
	}
	return nil
}
