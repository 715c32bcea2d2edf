package client

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/nsmeta"
)

// WithNamespace makes the client act in the named namespace. Without a name it acts in the namespace of
// its key, or else in "default". Use one client for each namespace.
//
// The namespace must exist: a client never creates one. Otherwise
// calls fail with [CodeNotFound] and the field "namespace", and nothing is sent.
func WithNamespace(name string) Option { return func(c *config) { c.namespace = name } }

// Namespace returns the name that was given to [WithNamespace], or "default". It does not know the
// namespace of a key.
func (c *Client) Namespace() string { return cmp.Or(c.cfg.namespace, namespace.DefaultName) }

func (c *config) validateNamespace() error {
	if err := namespace.CheckName(cmp.Or(c.namespace, namespace.DefaultName)); err != nil {
		return fmt.Errorf("namespace: %w", err)
	}
	return nil
}

// isMissingNamespace reports whether err says that the client's namespace does not exist.
func isMissingNamespace(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == CodeNotFound && e.Field == nsmeta.Field
}
