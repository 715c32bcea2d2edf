package outbox

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
)

// reasonSuffix is the suffix of the file that records why a packet was set aside.
const reasonSuffix = ".reason"

// A barred packet is set aside, but keeps its place in its repository's order: the sender tries it again before any later packet.
// Its reason begins with one of these texts.
const (
	noAccessPrefix = "no access: "                   // the key or rule does not reach the packet's repository
	blockingPrefix = "blocks its repository: "       // the packet itself is at fault
	behindReason   = "waits behind a refused packet" // an earlier packet is at fault
)

var barredPrefixes = []string{noAccessPrefix, blockingPrefix, behindReason}

// setAside moves a refused packet out of the queue. If a power failure undoes the move, the packet is only sent and refused again.
// For a packet that is already set aside, it replaces the reason and returns fs.ErrNotExist.
func (o *Outbox) setAside(number int64, reason string) error {
	path := o.packetPath(asideDir, number)
	_, err := o.update(func(*ledger) error { // hold the lock, so that Retry never sees a packet without its reason
		_ = o.replace(path+reasonSuffix, []byte(reason+"\n"), o.permissions(0o6), true) // ignore errors, so that a full disk does not block the queue
		return os.Rename(o.packetPath(waitingDir, number), path)
	})
	return err
}

// listBarred returns the set-aside packets that keep their place, oldest first.
func (o *Outbox) listBarred() ([]entry, error) { return o.listAside(barredPrefixes...) }

// listAside returns the set-aside packets whose reason begins with one of the prefixes, oldest first.
func (o *Outbox) listAside(prefixes ...string) ([]entry, error) {
	aside, err := o.list(asideDir)
	return slices.DeleteFunc(aside, func(e entry) bool { return !o.reasonBegins(e, prefixes...) }), err
}

func (o *Outbox) reasonBegins(e entry, prefixes ...string) bool {
	reason, _ := os.ReadFile(o.packetPath(asideDir, e.number) + reasonSuffix) // a reason may be missing
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(string(reason), prefix) })
}

// HasSetAside reports whether any packet was set aside. It does not need to list all such packets.
func (o *Outbox) HasSetAside() bool {
	found, _ := o.hasPackets(asideDir) // ignore the error, because o.Status reports it
	return found
}

// Retry returns the given set-aside packets to the queue. Those that are barred get their old place, and the others join the
// end, oldest first. An empty list selects all set-aside packets. Retry returns the number of packets moved.
func (o *Outbox) Retry(numbers []int64) (int, error) {
	chosen, err := o.chooseAside(numbers)
	if err != nil {
		return 0, err
	}
	n, err := o.requeue(chosen)
	return n, errors.Join(err, o.syncNumbers())
}

func (o *Outbox) requeue(chosen []entry) (int, error) {
	return o.takeAside(chosen, func(l *ledger, e entry) error {
		number := l.Last + 1
		if o.reasonBegins(e, barredPrefixes...) {
			number = e.number
		}
		err := os.Rename(o.packetPath(asideDir, e.number), o.packetPath(waitingDir, number))
		if err == nil {
			l.Last = max(l.Last, number)
		}
		return err
	})
}

// Drop deletes the given set-aside packets. An empty list selects all, except those that only wait behind a refused packet.
// Those return to the queue. Drop returns the number of packets deleted.
func (o *Outbox) Drop(numbers []int64) (int, error) {
	chosen, err := o.chooseToDrop(numbers)
	if err != nil {
		return 0, err
	}
	n, err := o.takeAside(chosen, func(l *ledger, e entry) error {
		err := os.Remove(o.packetPath(asideDir, e.number))
		if err == nil {
			l.Used = l.Used.minus(usage{1, e.size})
		}
		return err
	})
	if err != nil {
		return n, err
	}
	behind, err := o.listAside(behindReason)
	if err == nil {
		_, err = o.requeue(behind)
	}
	return n, err
}

// CountRefused returns how many packets Drop would delete without numbers.
func (o *Outbox) CountRefused() (int, error) {
	chosen, err := o.chooseToDrop(nil)
	return len(chosen), err
}

func (o *Outbox) chooseToDrop(numbers []int64) ([]entry, error) {
	chosen, err := o.chooseAside(numbers)
	if len(numbers) == 0 {
		chosen = slices.DeleteFunc(chosen, func(e entry) bool { return o.reasonBegins(e, behindReason) })
	}
	return chosen, err
}

// takeAside runs a function on each chosen set-aside packet. It takes the lock once per packet, so that storing is not blocked for long.
// It then wakes the sender, which may have these packets in its queues.
func (o *Outbox) takeAside(chosen []entry, take func(*ledger, entry) error) (taken int, err error) {
	defer func() {
		_, waking := o.update(func(l *ledger) error { l.Wakes++; return nil })
		err = cmp.Or(err, waking)
	}()
	for _, e := range chosen {
		_, err := o.update(func(l *ledger) error {
			err := take(l, e)
			if err == nil {
				_ = os.Remove(o.packetPath(asideDir, e.number) + reasonSuffix) // the reason file may not exist
			}
			return err
		})
		if err == nil {
			taken++
		} else if !errors.Is(err, fs.ErrNotExist) { // the sender may just have sent a barred packet
			return taken, fmt.Errorf("packet %d: %w", e.number, err)
		}
	}
	return taken, nil
}

func (o *Outbox) chooseAside(numbers []int64) (chosen []entry, _ error) {
	if len(numbers) == 0 {
		return o.list(asideDir)
	}
	for _, number := range slices.Compact(slices.Sorted(slices.Values(numbers))) {
		e, found, err := o.stat(asideDir, number)
		if err != nil {
			return nil, err
		} else if !found {
			return nil, fmt.Errorf("no packet %d was set aside in %s, so nothing was changed: `outbox` shows the numbers", number, o.Dir)
		}
		chosen = append(chosen, e)
	}
	return chosen, nil
}
