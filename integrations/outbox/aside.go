package outbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
)

// reasonSuffix is the suffix of the file that records why a packet was set aside.
const reasonSuffix = ".reason"

// barredPrefix begins the reason of a packet whose repository the key or rule does not reach. Such a packet keeps its place in the
// repository's order: the sender tries it again before any later packet.
const barredPrefix = "no access: "

// setAside moves a refused packet out of the queue. If a power failure undoes the move, the packet is only sent and refused again.
// For a packet that is already set aside, it replaces the reason and returns fs.ErrNotExist.
func (o *Outbox) setAside(number int64, reason string) error {
	path := o.packetPath(asideDir, number)
	_ = o.replace(path+reasonSuffix, []byte(reason+"\n"), o.permissions(0o6), true) // ignore errors, so that a full disk does not block the queue
	return os.Rename(o.packetPath(waitingDir, number), path)
}

// listBarred returns the set-aside packets that keep their place, by repository and oldest first.
func (o *Outbox) listBarred() (map[string][]entry, error) {
	aside, err := o.list(asideDir)
	byRepo := make(map[string][]entry)
	for _, e := range aside {
		if o.isBarred(e) {
			repo := peekRepo(o.packetPath(asideDir, e.number))
			byRepo[repo] = append(byRepo[repo], e)
		}
	}
	return byRepo, err
}

func (o *Outbox) isBarred(e entry) bool {
	start, _ := readStart(o.packetPath(asideDir, e.number)+reasonSuffix, len(barredPrefix)) // a reason may be missing
	return string(start) == barredPrefix
}

// wake ends the sender's back-offs, and makes it try the barred packets again. For that, the newest of each repository
// returns to the queue with its own number. It is then the later packet before which the sender tries the others.
func (o *Outbox) wake() error {
	byRepo, err := o.listBarred()
	if err != nil {
		return err
	}
	_, err = o.update(func(l *ledger) error {
		for _, aside := range byRepo {
			number := lastNumber(aside)
			if err := os.Rename(o.packetPath(asideDir, number), o.packetPath(waitingDir, number)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		l.Wakes++
		return nil
	})
	return err
}

// HasSetAside reports whether any packet was set aside. It does not need to list all such packets.
func (o *Outbox) HasSetAside() bool {
	found, _ := o.hasPackets(asideDir) // ignore the error, because o.Status reports it
	return found
}

// Retry moves the given set-aside packets to the end of the queue, oldest first. An empty list selects all set-aside
// packets. Packets that lacked access keep their place instead, and are all tried again. Retry returns the number of packets chosen.
func (o *Outbox) Retry(numbers []int64) (int, error) {
	chosen, err := o.chooseAside(numbers)
	if err != nil {
		return 0, err
	}
	others := slices.DeleteFunc(slices.Clone(chosen), o.isBarred)
	n, err := o.takeAside(others, func(l *ledger, e entry) error {
		err := os.Rename(o.packetPath(asideDir, e.number), o.packetPath(waitingDir, l.Last+1))
		if err == nil {
			l.Last++
		}
		return err
	})
	return n + len(chosen) - len(others), errors.Join(err, o.syncNumbers(), o.wake())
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
func (o *Outbox) takeAside(chosen []entry, take func(*ledger, entry) error) (int, error) {
	for i, e := range chosen {
		if _, err := o.update(func(l *ledger) error { return take(l, e) }); err != nil {
			return i, fmt.Errorf("packet %d: %w", e.number, err)
		}
		_ = os.Remove(o.packetPath(asideDir, e.number) + reasonSuffix) // the reason file may not exist
	}
	return len(chosen), nil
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
