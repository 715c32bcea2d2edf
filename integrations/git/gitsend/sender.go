package gitsend

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/work/checkout"
)

// Sender makes the packets of one repository. It is not safe for concurrent use, but any number of
// processes may each have a Sender for the same repository.
type Sender struct {
	repo     *Repository
	settings Settings
	store    func(client.Packet) error
	warn     func(string)

	ledger  ledger
	commits commitSet
	objects objectReader
	bare    *bool // nil until Git was asked
}

// NewSender returns a Sender, which must be closed. The store callback puts a packet into the outbox durably, and
// must not wait for a node. The warn callback receives warnings for the user.
func (r *Repository) NewSender(s Settings, store func(client.Packet) error, warn func(string)) *Sender {
	return &Sender{
		repo: r, settings: s, store: store, warn: warn,
		ledger: ledger{dir: r.StateDir()}, commits: commitSet{dir: r.StateDir()}, objects: objectReader{repo: r},
	}
}

// Close ends the git process that the Sender may have started.
func (s *Sender) Close() { s.objects.close() }

// Push holds a ref's old and new object ids, as Git passes them to post-receive.
type Push struct{ Old, New string }

// ReadPushes parses the input of post-receive into a map keyed by ref name.
func ReadPushes(in io.Reader) (map[string]Push, error) {
	pushes := map[string]Push{}
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		f := strings.Split(lines.Text(), " ")
		if len(f) != 3 || !checkout.IsObjectID(f[0]) || !checkout.IsObjectID(f[1]) {
			return nil, fmt.Errorf("the input has the line %.100q: want OLD NEW REF, as Git writes it", lines.Text())
		}
		pushes[f[2]] = Push{f[0], f[1]}
	}
	return pushes, lines.Err()
}

// Send stores a packet for each update since the last call. The map may be nil. After an error, a later
// call continues where this call stopped. Send returns the number of updates that wait for a backfill.
func (s *Sender) Send(ctx context.Context, pushes map[string]Push) (held int, err error) {
	err = s.ledger.change(ctx, func() error { return s.catchUp(ctx, pushes, s.repo.isRenaming()) })
	return len(s.ledger.queue), err
}

// catchUp queues and stores the updates. If postponeDeletions is set, deleted refs are left to a later call.
func (s *Sender) catchUp(ctx context.Context, pushes map[string]Push, postponeDeletions bool) error {
	if err := s.enqueueChanges(ctx, pushes, postponeDeletions); err != nil {
		return err
	}
	return s.drain(ctx)
}

func (s *Sender) enqueueChanges(ctx context.Context, pushes map[string]Push, postponeDeletions bool) error {
	// Comparing only the pushed refs would be faster. But it would miss earlier updates, and the other side of a symbolic ref.
	prefixes := s.settings.prefixes()
	current, err := s.repo.refs(ctx, prefixes)
	if err != nil {
		return err
	}
	for _, r := range s.ledger.differences(current, prefixes, s.repo.isDamaged) {
		if isZero(r.id) && postponeDeletions {
			continue
		}
		for _, id := range stepsTo(r.id, s.ledger.refs[r.name].tip, pushes[r.name]) {
			if err := s.ledger.enqueue(r.name, id); err != nil {
				return err
			}
		}
	}
	return nil
}

// differences returns the refs below the prefixes whose values differ from the ledger. They are in the order for sending:
//
//  1. Deleted refs. Git cannot store the branches a and a/b together, so a worker must delete one before it creates the other.
//  2. Moved refs.
//  3. New refs. The diff of a new ref starts at the nearest commit that was sent, so sending the moved refs first makes it smaller.
//
// Git does not list a damaged ref, but such a ref does not count as deleted.
func (l *ledger) differences(current []ref, prefixes []string, isDamaged func(name string) bool) []ref {
	missing := maps.Clone(l.refs)
	maps.DeleteFunc(missing, func(name string, _ refState) bool { return !isBelowAny(name, prefixes) })
	var deleted, moved, created []ref
	for _, r := range current {
		delete(missing, r.name)
		if tip := l.refs[r.name].tip; isZero(tip) {
			created = append(created, r)
		} else if tip != r.id {
			moved = append(moved, r)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		if !isDamaged(name) {
			deleted = append(deleted, ref{name, zeroLike(missing[name].tip)})
		}
	}
	return slices.Concat(deleted, moved, created)
}

// stepsTo returns the values to queue for a ref, given its value in Git (now), its last queued value (tip) and the push that the hook
// reports. Hooks of concurrent pushes run in any order, so the result may be empty. The last push's hook always queues the current value.
func stepsTo(now, tip string, p Push) []string {
	switch {
	case sameID(tip, now):
		return nil
	case p == Push{}:
		return []string{now}
	case sameID(p.Old, tip):
		return []string{p.New}
	case sameID(p.New, now): // the previous push's hook is late or was killed, so queue that push's value too
		return []string{p.Old, p.New}
	}
	return nil
}

// drain stores the packets of the queued updates, except for those that wait for a backfill.
func (s *Sender) drain(ctx context.Context) error {
	// Sync the ledger before storing a packet. Otherwise, after a power failure, the update could be sent again with another packet id.
	// The fsync overlaps with building the first packet.
	var synced errgroup.Group
	if len(s.ledger.queue) > 0 {
		synced.Go(s.ledger.file.Sync)
	}
	backfilling := len(s.ledger.queue) > 0 && s.ledger.isBackfilling()
	for _, u := range slices.Clone(s.ledger.queue) {
		state := s.ledger.refs[u.ref]
		if state.isHeld(backfilling) {
			continue
		}
		old := cmp.Or(state.sent, state.had)
		p, err := s.packetFor(ctx, change{u, old}, func(to *commit) (string, error) { return s.baseFor(ctx, old, to) })
		if err := cmp.Or(synced.Wait(), err); err != nil {
			return err
		}
		if err := s.storePacket(p, storedRecord(u)); err != nil {
			return err
		}
	}
	return synced.Wait()
}
