package fleet

import "fmt"

// NetworkKind is the mechanism that lets a test cut nodes off from each other.
type NetworkKind string

// The kinds of networks.
const (
	// Auto uses network namespaces if the user may create them, and proxies otherwise.
	Auto       NetworkKind = "auto"
	Namespaces NetworkKind = "namespaces"
	Proxies    NetworkKind = "proxies"
)

// NewNetwork returns a network that can cut nodes off, and a description of it. The network keeps
// its files in dir.
func NewNetwork(dir string, kind NetworkKind) (Network, string, error) {
	if kind == Proxies || !InNamespace() {
		return newProxyNetwork(), "with proxies between them", nil
	}
	n, err := newNamespaces(dir)
	if err != nil {
		return nil, "", fmt.Errorf("make network namespaces: %w", err)
	}
	return n, "in separate network namespaces", nil
}
