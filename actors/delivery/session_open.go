package delivery

import (
	"context"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/refuse"
)

// SessionConfig opens a session.
type SessionConfig struct {
	Group string
	// Worker identifies the worker's process, which gets its open grants again when it
	// comes back under it. Empty: a random one, under which nobody can come back.
	Worker string
	// Name is what the worker is listed as; others may have the same. Empty: Worker.
	Name string
	// Version of the worker's program. It is recorded with its leases and failures.
	Version string
	// LeaseMs is 1,000 to 43,200,000; 0: the group's.
	LeaseMs uint32
	// MaxBatch packets of one repository in one grant; 0: the group's.
	MaxBatch uint32
	// Credit is how many packets the worker holds at once; 0: one batch.
	Credit uint32
	// Weight is the worker's share where several wait and the group's strategy goes by
	// that; 0: 1.
	Weight uint32
	// Ask opens a session without credit, which gets what Session.Ask asks for: its
	// worker is at another node, or gets packets from several.
	Ask bool
	// Existing says that the group is not to be made: whoever asks has seen it.
	Existing bool
	// MustExist is the same at the worker's request, who may have mistyped the name.
	MustExist bool
	// Anonymous says that nobody comes back under Worker, as with an empty one.
	Anonymous bool
	// Self is what the worker says of itself; nil if it is connected to another node.
	// It is not changed.
	Self *WorkerDescription
	// Variant is the group's that the worker works for; empty: it is a stable one.
	Variant string
	// Notify, if set, is called when Take may have something, from any goroutine;
	// it must not block. Ready tells the same.
	Notify func()
}

const (
	minLeaseMs    = 1000
	maxLeaseMs    = 12 * 3600 * 1000
	maxGroupName  = 128
	maxWorkerName = 128
)

func (c *SessionConfig) check() error {
	if c.LeaseMs != 0 && (c.LeaseMs < minLeaseMs || c.LeaseMs > maxLeaseMs) {
		return refuse.Invalid("lease_ms", "must be 0 or between 1,000 and 43,200,000")
	}
	if len(c.Worker) > maxWorkerName || !utf8.ValidString(c.Worker) {
		return refuse.Invalid("worker", "must be at most 128 bytes of UTF-8")
	}
	if len(c.Name) > maxWorkerName || !utf8.ValidString(c.Name) {
		return refuse.Invalid("name", "must be at most 128 bytes of UTF-8")
	}
	if err := checkVariant(c.Variant); err != nil {
		return err
	}
	return c.Self.check()
}

func checkVariant(name string) error {
	if len(name) > maxVariantName || !utf8.ValidString(name) {
		return refuse.Invalid("variant", "must be at most 64 bytes of UTF-8")
	}
	return nil
}

// Open attaches a session to a worker's name. A session that is attached under
// that name already ends: its worker is thought to have come back. It blocks
// until the group is active.
func (d *Service) Open(ctx context.Context, cfg SessionConfig) (*Connection, error) {
	h, _, err := d.connect(ctx, cfg, false)
	if err != nil {
		return nil, err
	}
	h.s.wake()
	return h, nil
}

// connect opens a handle; redelivered is how many packets it gets again.
func (d *Service) connect(ctx context.Context, cfg SessionConfig, pull bool) (h *Connection, redelivered int, err error) {
	if err := cfg.check(); err != nil {
		return nil, 0, err
	}
	if cfg.Existing || cfg.MustExist {
		if why := d.groupSource.Missing(cfg.Group); why != nil && why.Code == refuse.CodeNotFound && cfg.Existing {
			return nil, 0, refusedDeleted
		} else if why != nil {
			return nil, 0, why
		}
	}
	g, err := d.ensureGroup(ctx, cfg.Group)
	if err != nil {
		return nil, 0, refuse.OrUnavailable(err)
	}
	group := g.cfg.Load()
	if cfg.LeaseMs == 0 {
		cfg.LeaseMs = uint32(group.LeaseMs)
	}
	if cfg.MaxBatch == 0 || uint64(cfg.MaxBatch) > group.MaxBatch {
		cfg.MaxBatch = uint32(group.MaxBatch)
	}
	if cfg.Credit == 0 && !pull {
		cfg.Credit = cfg.MaxBatch
	}
	if cfg.Ask {
		cfg.Credit = 0
	}
	h = &Connection{notify: cfg.Notify, ready: make(chan struct{}, 1), done: make(chan struct{}), pull: pull, direct: cfg.Self != nil}
	s := g.acquireSession(cfg.Worker, !cfg.Anonymous)
	if s == nil {
		return nil, 0, refuse.Stopping
	}
	h.s = s
	redelivered = s.attach(h, &cfg)
	g.ensureWindows()
	return h, redelivered, nil
}
