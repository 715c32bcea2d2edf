package gitsend

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/waystation/waystation/internal/atomicfile"
)

const (
	ledgerFile  = "ledger"
	ledgerMagic = "waystation-git-ledger 1"
)

// ErrNoLedger means that the record of sent updates was deleted. [Sender.Sync] cannot find the updates that are made until the next installation.
var ErrNoLedger = errors.New("has no ledger")

// refState is the ledger's record of one ref. Each field is an object id, or empty.
type refState struct {
	tip    string // the newest known value, which may still be queued
	sent   string // the ref's value in the last sent packet
	had    string // the ref's value at installation; cleared once a backfill has sent the history
	cursor string // the last commit that an unfinished backfill has sent; all zeros before its first packet
}

// update is a queued change of a ref, whose packet is not yet in the outbox.
type update struct {
	// number becomes part of the packet id, and is never 0. It is random: with a counter, a restored or copied repository would repeat ids.
	number  uint64
	ref, id string
}

// ledger holds the state that results from applying the records in the ledger file. The file has one record on each line:
//
//	waystation-git-ledger 1 INSTALLATION GENERATION
//	ref NAME TIP SENT HAD CURSOR    a refState, with - for an empty field
//	update NUMBER NAME ID           an update joins the queue
//	stored NUMBER                   the update's packet is in the outbox
//
// Records are appended, so that the work for a packet does not depend on the number of refs. When most records are
// outdated, the file is rewritten with a new GENERATION.
type ledger struct {
	dir string

	installation string // a random text that makes packet ids unique
	refs         map[string]refState
	queue        []update

	file    *os.File // the ledger file, which is open only while l.change or l.peek runs
	header  string
	size    int64 // the file offset after the last complete record that was read or written
	records int
}

// createLedger replaces the ledger in dir with an empty one.
func createLedger(ctx context.Context, dir string) error {
	unlock, err := lockFile(ctx, filepath.Join(dir, "lock"))
	if err != nil {
		return err
	}
	defer unlock()
	if err := os.RemoveAll(filepath.Join(dir, commitsFile)); err != nil {
		return err
	}
	return (&ledger{dir: dir, installation: rand.Text()}).rewrite()
}

// change locks the ledger, reads the records that other processes have added, and calls f. The records
// that f adds are durable when change returns, even if f fails.
func (l *ledger) change(ctx context.Context, f func() error) (err error) {
	unlock, err := lockFile(ctx, filepath.Join(l.dir, "lock"))
	if err == nil {
		defer unlock()
		l.file, err = os.OpenFile(filepath.Join(l.dir, ledgerFile), os.O_RDWR, 0)
	}
	if err != nil {
		return l.cannotOpen(err)
	}
	if err := l.read(l.file.Truncate); err != nil {
		return errors.Join(err, l.file.Close())
	}
	before := l.size
	if err = f(); l.size != before {
		err = errors.Join(err, l.file.Sync())
	}
	if err = errors.Join(err, l.file.Close()); err == nil && l.records > 2*(len(l.refs)+len(l.queue))+256 {
		return l.rewrite()
	}
	return err
}

// peek reads the ledger without locking it, because a suspended hook may hold the lock.
func (l *ledger) peek() (err error) {
	if l.file, err = os.Open(filepath.Join(l.dir, ledgerFile)); err != nil {
		return l.cannotOpen(err)
	}
	return errors.Join(l.read(func(int64) error { return nil }), l.file.Close())
}

func (l *ledger) cannotOpen(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s %w: run `waystation git install` again, and then `waystation git backfill` if workers need the missed updates", l.dir, ErrNoLedger)
	}
	return err
}

// read applies the new records. If the last record is incomplete, read calls truncate with the offset at which that record starts.
func (l *ledger) read(truncate func(size int64) error) error {
	header, err := bufio.NewReader(l.file).ReadString('\n')
	rest, ok := strings.CutPrefix(header, ledgerMagic+" ")
	if err != nil || !ok {
		return l.damaged(header)
	}
	if header != l.header {
		installation, _, _ := strings.Cut(rest, " ")
		*l = ledger{dir: l.dir, file: l.file, installation: installation, refs: map[string]refState{}, header: header, size: int64(len(header))}
	}
	added, err := io.ReadAll(io.NewSectionReader(l.file, l.size, 1<<62))
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(added)) {
		if !strings.HasSuffix(line, "\n") || strings.ContainsRune(line, 0) { // a crash left this record incomplete
			return truncate(l.size)
		}
		if err := l.apply(line); err != nil {
			return err
		}
	}
	return nil
}

func (l *ledger) damaged(line string) error {
	return fmt.Errorf("%s is damaged or from a newer program, at %.100q: run `waystation git uninstall`, and install again", filepath.Join(l.dir, ledgerFile), line)
}

func (l *ledger) apply(line string) error {
	f := strings.Split(strings.TrimSuffix(line, "\n"), " ") // split only at ASCII spaces, because a ref's name may contain Unicode spaces
	if len(f) < 2 {
		return l.damaged(line)
	}
	number, _ := strconv.ParseUint(f[1], 10, 64)
	switch {
	case f[0] == "ref" && len(f) == 6:
		id := func(i int) string { return strings.TrimPrefix(f[i], "-") }
		l.put(f[1], refState{tip: id(2), sent: id(3), had: id(4), cursor: id(5)})
	case f[0] == "update" && len(f) == 4:
		state := l.refs[f[2]]
		state.tip = f[3]
		l.refs[f[2]], l.queue = state, append(l.queue, update{number, f[2], f[3]})
	case f[0] != "stored" || !l.dequeue(number):
		return l.damaged(line)
	}
	l.size += int64(len(line))
	l.records++
	return nil
}

func (l *ledger) dequeue(number uint64) bool {
	i := slices.IndexFunc(l.queue, func(u update) bool { return u.number == number })
	if i < 0 {
		return false
	}
	u := l.queue[i]
	copy(l.queue[1:], l.queue[:i])
	l.queue = l.queue[1:]
	state := l.refs[u.ref]
	if state.sent = u.id; isZero(u.id) {
		state.had = ""
	}
	l.put(u.ref, state)
	return true
}

func (l *ledger) put(name string, state refState) {
	if l.refs[name] = state; isZero(state.tip) && isZero(state.sent) && state.had == "" {
		delete(l.refs, name)
	}
}

func (l *ledger) add(record string) error {
	if _, err := l.file.WriteAt([]byte(record), l.size); err != nil {
		return err
	}
	return l.apply(record)
}

func (l *ledger) set(name string, state refState) error { return l.add(refRecord(name, state)) }

// enqueue queues an update of the ref, unless the ref has that value already.
func (l *ledger) enqueue(name, id string) error {
	if sameID(l.refs[name].tip, id) {
		return nil
	}
	return l.add(updateRecord(update{1 + mathrand.Uint64N(math.MaxUint64), name, id}))
}

func sameID(a, b string) bool { return a == b || isZero(a) && isZero(b) }

func refRecord(name string, s refState) string {
	return fmt.Sprintln("ref", name, cmp.Or(s.tip, "-"), cmp.Or(s.sent, "-"), cmp.Or(s.had, "-"), cmp.Or(s.cursor, "-"))
}

func updateRecord(u update) string { return fmt.Sprintln("update", u.number, u.ref, u.id) }

func storedRecord(u update) string { return fmt.Sprintln("stored", u.number) }

func (l *ledger) rewrite() error {
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s %s %s\n", ledgerMagic, l.installation, rand.Text())
	for _, name := range slices.Sorted(maps.Keys(l.refs)) {
		b.WriteString(refRecord(name, l.refs[name]))
	}
	for _, u := range l.queue {
		b.WriteString(updateRecord(u))
	}
	return atomicfile.Replace(filepath.Join(l.dir, ledgerFile), &b, modeIn(l.dir))
}
