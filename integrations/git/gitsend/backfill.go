package gitsend

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/integrations/outbox"
)

// Sync stores a packet for each ref update that the hooks have missed. It returns the number of updates that stay queued until a
// backfill has finished. It calls makeRoom when the outbox is full.
func (s *Sender) Sync(ctx context.Context, makeRoom func() error) (held int, err error) {
	err = (&backfill{Sender: s, makeRoom: makeRoom}).withRoom(ctx, func() error { return s.catchUp(ctx, nil, false) })
	return len(s.ledger.queue), err
}

// Backfill sends the updates that the hooks have missed, and then the history of each ref that existed at the installation. It can
// be interrupted, and continues at the next call. It calls makeRoom when the outbox is full. It also calls makeRoom after every
// thousand packets, to leave space for the hooks' packets. The hooks can run during that call.
func (s *Sender) Backfill(ctx context.Context, makeRoom func() error) error {
	soon, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	unlock, err := lockFile(soon, filepath.Join(s.repo.StateDir(), "backfill-lock"))
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.New("another backfill is running in this repository: wait for it to end")
	} else if err != nil {
		return err
	}
	defer unlock()
	b := &backfill{Sender: s, makeRoom: makeRoom}
	if _, err := s.Sync(ctx, makeRoom); err != nil {
		return err
	}
	names, err := b.refsInOrder(ctx)
	if err = errors.Join(err, s.commits.load()); err != nil {
		return err
	}
	if err := b.ledger.change(ctx, func() error { return b.begin(names) }); err != nil {
		return err
	}
	for _, name := range names {
		if err := b.sendRef(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

type backfill struct {
	*Sender
	makeRoom func() error
	packets  int
}

// withRoom calls f with the ledger locked. While the outbox is full, withRoom waits for space and retries. It gives up if
// waiting does not help, for example because a packet is larger than the outbox.
func (b *backfill) withRoom(ctx context.Context, f func() error) error {
	for fruitless := 0; ; fruitless++ {
		waiting := len(b.ledger.queue)
		err := b.ledger.change(ctx, f)
		if len(b.ledger.queue) != waiting {
			fruitless = 0
		}
		if !errors.Is(err, outbox.ErrFull) || fruitless == 10 {
			return err
		}
		if err := b.makeRoom(); err != nil {
			return err
		}
	}
}

// refsInOrder returns the refs whose history must be sent. First is a ref whose history is partly sent.
// Next is HEAD's branch, so that commits shared with other branches are sent under HEAD's branch. Then come other branches, then tags.
func (b *backfill) refsInOrder(ctx context.Context) ([]string, error) {
	head, _ := b.repo.git(ctx, "symbolic-ref", "--quiet", "HEAD") // the command fails if HEAD is detached
	rank := func(name string) int {
		return slices.Index([]bool{!isZero(b.ledger.refs[name].cursor), name+"\n" == head, isBranch(name), true}, true)
	}
	prefixes := b.settings.prefixes()
	names := slices.DeleteFunc(slices.Collect(maps.Keys(b.ledger.refs)), func(name string) bool {
		state := b.ledger.refs[name]
		return state.had == "" || state.cursor == "" && !isBelowAny(name, prefixes)
	})
	slices.SortFunc(names, func(x, y string) int { return cmp.Or(rank(x)-rank(y), strings.Compare(x, y)) })
	return names, ctx.Err()
}

func isBranch(name string) bool { return isBelow(name, "refs/heads") }

// begin sets the cursors of all refs at once, so that no update overtakes the history that contains its base.
func (b *backfill) begin(names []string) error {
	for _, name := range names {
		state := b.ledger.refs[name]
		if state.had == "" || state.cursor != "" {
			continue
		}
		state.had = cmp.Or(state.sent, state.had)
		state.cursor = zeroLike(state.had)
		if err := b.ledger.set(name, state); err != nil {
			return err
		}
	}
	return nil
}

// isBackfilling reports whether a backfill is running or was interrupted.
func (l *ledger) isBackfilling() bool {
	for _, state := range l.refs {
		if state.cursor != "" {
			return true
		}
	}
	return false
}

// isHeld reports whether a ref's updates must wait for a backfill. A new ref waits for the whole backfill, because its base may be in any ref's history.
func (s refState) isHeld(backfilling bool) bool {
	return s.cursor != "" || backfilling && isZero(s.sent)
}

// sendRef sends a ref's history, and then the updates that have waited for it.
func (b *backfill) sendRef(ctx context.Context, name string) error {
	start := b.ledger.refs[name]
	if start.had == "" { // the ref was deleted before the backfill began
		return nil
	}
	steps, base, err := b.history(ctx, name, start)
	if err != nil {
		return err
	}
	for _, id := range slices.Backward(steps) {
		if err := b.sendStep(ctx, name, id, base); err != nil {
			return err
		}
		base = id
	}
	return b.withRoom(ctx, func() error {
		state := b.ledger.refs[name]
		state.had, state.cursor = "", ""
		if err := b.ledger.set(name, state); err != nil {
			return err
		}
		return b.drain(ctx)
	})
}

// history returns the commits that must still be sent for a ref, newest first. It also returns the base for the oldest commit's diff. For a
// branch, it follows first parents back to a commit that was already sent. For a tag or other ref, it returns only the ref's value.
func (b *backfill) history(ctx context.Context, name string, state refState) (steps []string, base string, err error) {
	if state.cursor == state.had {
		return nil, "", nil
	}
	known := func(id string) bool { return b.commits.backfilled[id] }
	if !isZero(state.cursor) {
		known = func(id string) bool { return id == state.cursor }
	}
	if isBranch(name) {
		steps, base, err = b.repo.walk(ctx, state.had+"\n", known, "--first-parent")
	} else {
		_, base, err = b.repo.walk(ctx, state.had+"\n", known)
	}
	if !isBranch(name) || len(steps) == 0 {
		steps = []string{state.had}
	}
	return steps, base, err
}

func (b *backfill) sendStep(ctx context.Context, name, id, base string) error {
	if b.packets++; b.packets%1000 == 0 {
		if err := b.makeRoom(); err != nil {
			return err
		}
	}
	// Build the packet without the ledger's lock, so that waiting hooks can take the lock meanwhile.
	p, err := b.packetFor(ctx, change{update{ref: name, id: id}, b.ledger.refs[name].sent}, func(*commit) (string, error) { return base, nil })
	if err != nil {
		return err
	}
	return b.withRoom(ctx, func() error {
		state := b.ledger.refs[name]
		state.sent, state.cursor = id, id
		return b.storePacket(p, refRecord(name, state))
	})
}
