package fleet

import "fmt"

// NetworkKind says what stands between nodes that can be cut off each other.
type NetworkKind string

// The kinds of networks.
const (
	// Auto is namespaces where there are rights to make them, else proxies.
	Auto       NetworkKind = "auto"
	Namespaces NetworkKind = "namespaces"
	Proxies    NetworkKind = "proxies"
)

// NewNetwork returns a network of which nodes can be cut off, and says which. dir
// takes its files.
func NewNetwork(dir string, kind NetworkKind) (Network, string, error) {
	if kind == Proxies || !InNamespace() {
		return newProxyNetwork(), "with proxies between them", nil
	}
	n, err := newNamespaces(dir)
	if err != nil {
		return nil, "", fmt.Errorf("make network namespaces: %w", err)
	}
	return n, "in network namespaces of their own", nil
}
