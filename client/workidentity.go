package client

import (
	"fmt"
	"maps"
	"unicode/utf8"
)

// WithWorkerVersion sets the program version that is shown in worker listings and dead letters: at
// most 128 bytes.
func WithWorkerVersion(version string) WorkOption {
	return func(c *workConfig) { c.version = version }
}

// WithWorkerWeight sets the worker's share of packets relative to the group's other workers. The
// default, 0, counts as 1.
func WithWorkerWeight(weight uint32) WorkOption {
	return func(c *workConfig) { c.weight = weight }
}

// WithWorkerMetadata describes the worker in listings, for example its machine or the model that it
// has loaded: at most 16 pairs and 4 KiB. The map is copied.
func WithWorkerMetadata(metadata map[string]string) WorkOption {
	metadata = maps.Clone(metadata)
	return func(c *workConfig) { c.metadata = metadata }
}

// maxVariant limits a variant's name, in bytes.
const maxVariant = 64

// WithVariant assigns the worker to a variant of its group, such as a canary. The name has at most
// 64 bytes. The worker gets only the repositories that the group routes to this variant; see
// [GroupSettings]. Workers without a variant get the other repositories, and all of them while no
// worker of the variant is connected.
func WithVariant(name string) WorkOption { return func(c *workConfig) { c.variant = name } }

func checkWorkerMetadata(metadata map[string]string) error {
	size := 0
	for k, v := range metadata {
		size += len(k) + len(v)
		if k == "" || !utf8.ValidString(k) || !utf8.ValidString(v) {
			return fmt.Errorf("worker metadata: %q is empty, or it or its value is not UTF-8", k)
		}
	}
	if len(metadata) > maxWorkerPairs || size > maxWorkerBytes {
		return fmt.Errorf("worker metadata: %d pairs of %d bytes, at most %d and %d", len(metadata), size, maxWorkerPairs, maxWorkerBytes)
	}
	return nil
}
