//go:build unix

package gitsend_test

import (
	"errors"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/git/gitsend"
	"github.com/waystation/waystation/integrations/outbox"
	"github.com/waystation/waystation/internal/testkit"
)

var errAway = errors.New("no node answers")

// backfill runs a backfill. Each time the given number of packets has been stored, the outbox reports that it is full.
func (s *sandbox) backfill(name string, room int, makeRoom func() error) error {
	r, settings := s.open(name)
	left := room
	sender := r.NewSender(settings, func(p client.Packet) error {
		if left--; left < 0 {
			return outbox.ErrFull
		}
		return storeIn(r)(p)
	}, func(text string) { s.Error(text) })
	defer sender.Close()
	return sender.Backfill(s.Context(), func() error { left = room; return makeRoom() })
}

func away() error { return errAway }

const history = `git init -q work; cd work; commit a; commit b; git checkout -qb feature; commit c; git checkout -qb merged main; commit d; git tag -am v0 v0
	git checkout -q main; commit e; git merge -q -m merge merged; git branch -qd merged; git branch again; git tag v1 HEAD~`

func TestBackfillContinuesWithoutDoubles(t *testing.T) {
	for _, format := range []string{"diff", "bundle"} {
		t.Run(format, func(t *testing.T) {
			s := newSandbox(t)
			s.sh(history)
			s.install("work", func(s *gitsend.Settings) { s.Format = format })
			for range 7 {
				testkit.IsError(t, "backfill", s.backfill("work", 1, away), errAway)
			}
			testkit.NoError(t, s.backfill("work", 1, away))
			testkit.NoError(t, s.backfill("work", 0, away))
			s.sh("cd work; commit f")
			testkit.Equal(t, "packets", story(s.packets("work")), "main:a main:b main:e main:merge again:merge feature:c v0:v0 v1:e main:f")
			s.replay("work")
		})
	}
}

func TestUpdatesDuringABackfillFollowTheHistory(t *testing.T) {
	s := newSandbox(t)
	s.sh("git init -q work; cd work; commit a; commit b; commit c; commit d")
	s.install("work")
	testkit.IsError(t, "backfill", s.backfill("work", 1, away), errAway)
	s.sh("cd work; commit f")
	testkit.NoError(t, s.backfill("work", 2, func() error {
		s.sh("cd work; test -e g || commit g") // this commit would hang if the backfill kept the ledger locked
		return nil
	}))
	testkit.Equal(t, "packets", story(s.packets("work")), "main:a main:b main:c main:d main:f main:g")
	s.replay("work")
}

// The backfill is interrupted in main, and has not begun with feature.
func TestNoUpdateOvertakesItsBaseDuringABackfill(t *testing.T) {
	s := newSandbox(t)
	s.sh("git init -q work; cd work; commit a; commit b; git checkout -qb feature; commit c; git checkout -q main")
	s.install("work")
	testkit.IsError(t, "backfill", s.backfill("work", 1, away), errAway)
	s.sh("cd work; git branch new; git tag late feature; git checkout -q feature; commit d; git checkout -q main; commit e")
	testkit.NoError(t, s.backfill("work", 100, away))
	testkit.Equal(t, "packets", story(s.packets("work")), "main:a main:b main:e feature:c new:b late:c feature:d")
	s.replay("work")
}

func TestBackfillAfterTheHookHasSentStartsAtTheEmptyTree(t *testing.T) {
	s := newSandbox(t)
	s.sh("git init -q work; cd work; commit a; commit b")
	s.install("work")
	s.sh("cd work; commit c; git -c core.hooksPath=/dev/null tag missed")
	testkit.NoError(t, s.backfill("work", 100, away))
	packets := s.packets("work")
	testkit.Equal(t, "packets", story(packets), "main:c missed:c main:a main:b main:c")
	m := packets[2].Metadata
	testkit.Prints(t, "the first of the history", packets[0].Metadata["new"]+" true", m["base"], m["old"], m["backfill"])
}

func TestBackfillOfAShallowClone(t *testing.T) {
	s := newSandbox(t)
	s.sh(`git init -q work; (cd work; commit a; commit b; commit c); git clone -q --no-local --depth 2 work shallow`)
	s.install("shallow")
	testkit.NoError(t, s.backfill("shallow", 100, away))
	testkit.Equal(t, "packets", story(s.packets("shallow")), "main:b main:c")
	s.replay("shallow")
}

func TestOneBackfillAtATime(t *testing.T) {
	s := newSandbox(t)
	s.sh("git init -q work; cd work; commit a")
	s.install("work")
	s.contains(s.backfill("work", 0, func() error { return s.backfill("work", 100, away) }).Error(), "another backfill is running")
}
