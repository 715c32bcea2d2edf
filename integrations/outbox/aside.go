package outbox

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
)

// reasonSuffix is the suffix of the file that records why a packet was set aside.
const reasonSuffix = ".reason"

// barredPrefix begins the reason of a packet whose repository the key or rule does not reach. Such a packet keeps its place in the
// repository's order: the sender tries it again from time to time, and before any later packet.
const barredPrefix = "no access: "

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
func (o *Outbox) listBarred() ([]entry, error) {
	aside, err := o.list(asideDir)
	return slices.DeleteFunc(aside, func(e entry) bool { return !o.isBarred(e) }), err
}

func (o *Outbox) isBarred(e entry) bool {
	start, _ := readStart(o.packetPath(asideDir, e.number)+reasonSuffix, len(barredPrefix)) // a reason may be missing
	return string(start) == barredPrefix
}

// HasSetAside reports whether any packet was set aside. It does not need to list all such packets.
func (o *Outbox) HasSetAside() bool {
	found, _ := o.hasPackets(asideDir) // ignore the error, because o.Status reports it
	return found
}

// Retry returns the given set-aside packets to the queue. Those that lacked access get their old place, and the others join the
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
		if o.isBarred(e) {
			number = e.number
		}
		err := os.Rename(o.packetPath(asideDir, e.number), o.packetPath(waitingDir, number))
		if err == nil {
			l.Last = max(l.Last, number)
		}
		return err
	})
}

// Drop deletes the given set-aside packets, or all of them if the list is empty. It returns the number of packets deleted.
func (o *Outbox) Drop(numbers []int64) (int, error) {
	chosen, err := o.chooseAside(numbers)
	if err != nil {
		return 0, err
	}
	return o.takeAside(chosen, func(l *ledger, e entry) error {
		err := os.Remove(o.packetPath(asideDir, e.number))
		if err == nil {
			l.Used = l.Used.minus(usage{1, e.size})
		}
		return err
	})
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
		} else if !errors.Is(err, fs.ErrNotExist) { // the sender may just have sent a packet that lacked access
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
