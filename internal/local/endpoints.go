package local

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/waystation/waystation/internal/atomicfile"
)

// EndpointsFile is the name of the endpoints file in a data folder. A node that stops renames it to
// lastEndpointsFile.
const (
	EndpointsFile     = "endpoints.json"
	lastEndpointsFile = "endpoints.last.json"
)

// Addresses are where a node listens, as host:port.
type Addresses struct {
	GRPC   string `json:"grpc"`
	HTTP   string `json:"http"`
	Gossip string `json:"gossip,omitempty"`
	Peer   string `json:"peer,omitempty"`
}

// Endpoints describes a running node for local tools.
type Endpoints struct {
	PID       int       `json:"pid"`
	Name      string    `json:"name"`
	Cluster   string    `json:"cluster_name"`
	NodeID    string    `json:"node_id"`
	Version   string    `json:"version"`
	DataDir   string    `json:"data_dir"` // absolute
	Addresses Addresses `json:"addresses"`
	StartedAt time.Time `json:"started_at"`
}

// WriteEndpoints atomically writes e to its data folder.
func WriteEndpoints(e *Endpoints) error {
	data, err := json.MarshalIndent(e, "", "  ")
	if err != nil {
		return fmt.Errorf("encode endpoints: %w", err)
	}
	path := filepath.Join(e.DataDir, EndpointsFile)
	if err := atomicfile.Write(path, atomicfile.Bytes(append(data, '\n')), atomicfile.Options{Mode: 0o600, Temp: path + ".tmp", NoSync: true}); err != nil {
		return fmt.Errorf("write endpoints: %w", err)
	}
	return nil
}

// ReadEndpoints reads dir's endpoints file. The node that wrote it may be gone.
func ReadEndpoints(dir string) (*Endpoints, error) {
	return readEndpoints(filepath.Join(dir, EndpointsFile))
}

func readEndpoints(path string) (*Endpoints, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read endpoints: %w", err)
	}
	var e Endpoints
	if err := json.Unmarshal(data, &e); err != nil {
		return nil, fmt.Errorf("parse %s: %w", path, err)
	}
	return &e, nil
}

// LastAddresses returns the addresses at which a data folder's node last listened, or the zero
// value if they are unknown.
func LastAddresses(dir string) Addresses {
	for _, name := range []string{EndpointsFile, lastEndpointsFile} { // a killed node leaves EndpointsFile behind
		if e, err := readEndpoints(filepath.Join(dir, name)); err == nil {
			return e.Addresses
		}
	}
	return Addresses{}
}

// RemoveEndpoints retires dir's endpoints file if it belongs to pid, so that tools stop looking for
// the node. LastAddresses can still read it.
func RemoveEndpoints(dir string, pid int) error {
	e, err := ReadEndpoints(dir)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && e.PID != pid) {
		return nil
	}
	if err := os.Rename(filepath.Join(dir, EndpointsFile), filepath.Join(dir, lastEndpointsFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove endpoints: %w", err)
	}
	return nil
}

// FindEndpoints reads the endpoints files in dir and in the folders directly below it.
func FindEndpoints(dir string) []*Endpoints {
	paths := []string{filepath.Join(dir, EndpointsFile)}
	if more, err := filepath.Glob(filepath.Join(dir, "*", EndpointsFile)); err == nil {
		paths = append(paths, more...)
	}
	var found []*Endpoints
	for _, p := range paths {
		if e, err := ReadEndpoints(filepath.Dir(p)); err == nil && e.Addresses.GRPC != "" {
			found = append(found, e)
		}
	}
	return found
}

// StripLoopbackZone removes the interface from a loopback address: [::1%lo]:7400 becomes
// [::1]:7400. Gossip would treat an address that it cannot parse as all of the machine's addresses,
// and % is an escape character in a URL.
func StripLoopbackZone(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.Zone() != "" && ip.Unmap().IsLoopback() {
		return net.JoinHostPort(ip.Unmap().WithZone("").String(), port)
	}
	return addr
}
