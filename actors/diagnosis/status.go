package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/setting"
	"github.com/waystation/waystation/internal/shell"
)

// Of returns a lane's status. If several causes apply, the reason is the one that must be resolved
// first. The text also mentions a stopped variant, and why new packets are refused.
func Of(f *Facts) Status {
	s := f.primaryStatus()
	if v := &f.Group.Variant; v.Stopped != "" && f.InVariant && s.Reason != VariantStopped {
		s.Text += "; " + stoppedVariantText(v) + ", so stable workers get this repository"
	}
	if f.Group.Paused && s.Reason != Paused {
		s.Text += "; the group is paused"
	}
	if f.Lane.Promoted {
		s.Text += "; the repository is promoted"
	}
	if f.BacklogAtLimit && s.Reason != BacklogFull {
		s.Text += "; " + f.fullBacklogText()
	}
	if f.RepoParked && s.Reason != Stopped {
		s.Text += "; " + stoppedActorText
	}
	if f.Untaken != 0 {
		s.Text += fmt.Sprintf("; no group takes packet %d, whose kind is %s", f.Untaken, shell.Quote(f.UntakenKind))
	}
	s.Text = oneLine(s.Text)
	return s
}

func (f *Facts) primaryStatus() Status {
	l, next := &f.Lane, &f.Lane.Next
	switch {
	case f.DisksFull && next.Seq != 0:
		return Status{
			Reason: NoRoom, Remedy: "findings",
			Text: "most nodes of the partition have full disks, so no packet is leased or settled: delete BALLAST in their data folders, or enlarge the disks (docs/operate/disk.md)",
		}
	case l.Blocked != 0:
		return Status{
			Reason: Blocked, Text: formatDeadLetter(&l.DeadLetter, " and now blocks this repository"), SinceMs: l.DeadLetter.AtMs,
			Remedy: fmt.Sprintf("%s --sequence %d", f.deadCommand("redrive"), l.Blocked),
		}
	case l.Parking:
		return Status{Reason: Parked, Text: "a packet failed permanently, and the packets behind it are being parked as dead letters", Remedy: f.deadCommand("list")}
	case l.Token != 0:
		return f.leasedStatus()
	case f.NoRoom && l.AwaitsWalk:
		return Status{Reason: NoRoom, Text: "the group's start, seek or purge waits for free disk space: delete BALLAST in each data folder (docs/operate/disk.md)", Remedy: "findings"}
	case f.NoRoom:
		return Status{
			Reason: NoRoom, Remedy: "findings", SinceMs: next.AcceptedMs,
			Text: fmt.Sprintf("packet %d has expired, and its expiry waits for free disk space: let workers empty other repositories, purge the group, or lift the group's time to live if it has one (docs/operate/disk.md)", next.Seq),
		}
	case l.AwaitsWalk:
		return Status{Reason: Moving, Text: "the group's start, seek or purge has not reached this repository yet"}
	case next.Seq == 0:
		return f.emptyStatus()
	case f.Group.Paused:
		return f.pausedStatus(fmt.Sprint("packet ", next.Seq))
	case l.SendsFull:
		return Status{
			Reason: SendsFull, Remedy: "findings",
			Text: fmt.Sprintf("packet %d waits until the targets accept some of this repository's waiting sends, which have reached the limits of a backlog", next.Seq),
		}
	case f.Limit.Paused || f.isHeld() && f.Limit.UntilMs >= max(next.RetryMs, next.DeliverAtMs, next.DebounceMs):
		s := f.heldStatus()
		if next.RetryMs != 0 {
			s.Text += "; " + f.failureText(next.Attempts)
		}
		return s
	case next.RetryMs > f.NowMs:
		return Status{
			Reason: Backoff, Text: f.failureText(next.Attempts), SinceMs: next.Failure.AtMs, UntilMs: next.RetryMs,
			Remedy: f.workersCommand(),
		}
	case next.DeliverAtMs > f.NowMs:
		return Status{
			Reason: Delayed, Text: fmt.Sprintf("packet %d was sent with a delay of %s", next.Seq, formatDuration(next.DeliverAtMs-next.AcceptedMs)),
			SinceMs: next.AcceptedMs, UntilMs: next.DeliverAtMs,
		}
	case next.DebounceMs > f.NowMs:
		return f.debouncedStatus()
	}
	s := f.readyStatus()
	s.SinceMs = max(next.AcceptedMs, next.DeliverAtMs, next.RetryMs, next.ReadyIndexMs)
	if next.RetryMs != 0 {
		s.Text += "; " + f.failureText(next.Attempts)
	}
	return s
}

// failureText describes the next packet's failures, of which charged counted as attempts.
func (f *Facts) failureText(charged uint32) string {
	next := &f.Lane.Next
	attempts := fmt.Sprintf("%d of %d attempts", charged, f.Group.MaxAttempts)
	if charged == 0 {
		attempts = "without using up an attempt"
	} else if f.Group.MaxAttempts == 0 {
		attempts = fmt.Sprintf("%d of unlimited attempts", charged)
	}
	text := fmt.Sprintf("packet %d failed %s. %s", next.Seq, attempts, formatFailure(&next.Failure))
	if next.Failure.Silent {
		text += fmt.Sprintf(". The worker died, lost its connection or did not renew its lease in time (the group's --lease is %s)", formatDuration(int64(f.Group.LeaseMs)))
	}
	return text
}

const releaseHint = "the packet waits until the lease expires, or until you release it (docs/operate/troubleshooting.md)"

func (f *Facts) leasedStatus() Status {
	l := &f.Lane
	s := Status{Reason: Leased, SinceMs: l.LeasedMs, UntilMs: f.LeasedUntilMs, Remedy: f.workersCommand()}
	settled := "which has settled no packet of this lease yet"
	if l.PartlySettled {
		settled = "which has settled earlier packets of this lease"
	}
	s.Text = fmt.Sprintf("packet %d is leased by %s, %s", l.Next.Seq, formatWorker(l.Holder), settled)
	for i := range f.Workers {
		switch w := &f.Workers[i]; {
		case w.ID != l.Session:
		case w.isUnresponsive():
			s.Text += "; the worker has been silent for " + formatDuration(w.SilentMs)
		case w.Busy:
			s.Text += "; a handler has blocked the worker's process for " + formatDuration(w.SilentMs)
		case !w.isPresent():
			s.Text += "; the worker is disconnected, so " + releaseHint
		case w.BreakerOpen:
			s.Text += "; the worker's circuit breaker is open"
		case w.Draining:
			s.Text += "; the worker is draining"
		}
	}
	unknown := !slices.ContainsFunc(f.Workers, func(w Worker) bool { return w.ID == l.Session }) // as after a restart of all nodes
	if (unknown || s.UntilMs-f.NowMs > repository.LongLeaseMs) && !strings.Contains(s.Text, releaseHint) {
		s.Text += "; if the worker has died, " + releaseHint
	}
	if l.Next.RetryMs != 0 {
		s.Text += "; " + f.failureText(max(l.Next.Attempts, 1)-1)
	}
	if limit, ok := f.limitStatus(); ok {
		s.Text += "; " + limit.Text
	}
	return s
}

// UntakenRemedy says what to do about packets that no group takes. It has no full stop.
const UntakenRemedy = "Create a group that takes them, or cancel them. If they are sent on purpose, run `namespace set NAME --allow-untaken`, which lets them be deleted"

const stoppedActorText = "new packets are refused: the repository is stopped because its actor kept failing"

func (f *Facts) fullBacklogText() string {
	const full = "new packets are refused: the backlog is full"
	switch f.Slowest {
	case "":
		return full + " of packets that no group takes"
	case f.Group.Name:
		return full + ", because this group is behind"
	}
	return fmt.Sprintf("%s, because group %q is behind", full, f.Slowest)
}

// emptyStatus returns the status of a lane without waiting packets.
func (f *Facts) emptyStatus() Status {
	count, first := &f.Lane.Count, &f.Lane.DeadLetter
	switch {
	case f.RepoParked:
		return Status{Reason: Stopped, Text: stoppedActorText, Remedy: formatCommand("repo", f.Repo, "--unpark")}
	case f.BacklogAtLimit && f.Slowest == "":
		return Status{Reason: BacklogFull, Text: f.fullBacklogText()}
	case f.BacklogAtLimit:
		return Status{Reason: BacklogFull, Text: f.fullBacklogText(), Remedy: "workers --group " + shell.Quote(f.Slowest)}
	case first.Seq == 0:
		return Status{Reason: Idle, Text: "nothing waits" + missedText(f.Lane.Missed) + skippedText(f.Group.Start) + filterText(&f.Group.Filter)}
	case count.Parked > 0:
		return Status{Reason: Parked, SinceMs: first.AtMs, Remedy: f.deadCommand("redrive"), Text: f.parkedText()}
	}
	return Status{
		Reason: DeadLetters, SinceMs: first.AtMs, Remedy: f.deadCommand("list"),
		Text: fmt.Sprintf("nothing waits, but the repository has %s. First dead letter: %s", Plural(count.Dead, "dead letter", "dead letters"), formatDeadLetter(first, f.expiryText())),
	}
}

func (f *Facts) parkedText() string {
	return fmt.Sprintf("%s parked among the dead letters. First dead letter: %s", Plural(f.Lane.Count.Parked, "packet is", "packets are"), formatDeadLetter(&f.Lane.DeadLetter, ""))
}

// missedText says which packets the group's cursors have passed before its first lease.
func missedText(missed repository.Seq) string {
	if missed == 0 {
		return ""
	}
	return fmt.Sprintf("; the group got nothing up to packet %d (already deleted, withdrawn, or not meant for it)", missed)
}

// skippedText says which packets a group never gets because of its start. Its cursors look as if it
// had settled them.
func skippedText(start repository.Start) string {
	switch start {
	case repository.StartLatest:
		return "; the group skips packets that were sent before it was created (--start latest)"
	case repository.StartTime:
		return "; the group skips packets that were sent before its --start time"
	default:
		return ""
	}
}

// filterText says which packets a group takes, if it does not take all.
func filterText(x *repository.Filter) string {
	const maxPatterns = 3
	text := ""
	for _, list := range []struct {
		flag     string
		patterns []string
	}{{"--repos", x.Repos}, {"--kinds", x.Kinds}} {
		if n := len(list.patterns); n > maxPatterns {
			text += fmt.Sprintf(" %s with %d patterns", list.flag, n)
		} else if n > 0 {
			text += " " + list.flag + " " + shell.Quote(setting.JoinPatterns(list.patterns, ","))
		}
	}
	if text == "" {
		return ""
	}
	return "; the group takes only packets that match" + text
}

// expiryText says where a time to live is set, if the first dead letter expired. The group's
// setting may have changed since.
func (f *Facts) expiryText() string {
	if f.Lane.DeadLetter.Reason != repository.ReasonExpired {
		return ""
	}
	group := "none"
	if ms := f.Group.TimeToLiveMs; ms != 0 {
		group = formatDuration(int64(ms))
	}
	return ". Its time to live came from the sender's --ttl, or else the group's --time-to-live (now " + group + ")"
}

// workerCounts counts the workers that are present.
type workerCounts struct {
	eligible, busy, connected int // may get the lane; of those: hold packets, have an open stream or pull
	unresponsive              int // would be eligible, but their heartbeats have stopped
	draining, breakerOpen     int // workers that would be eligible, but currently accept no packets
	otherVariant              int // belong to a different variant than the lane
}

func (f *Facts) countWorkers(variant string) (n workerCounts) {
	for i := range f.Workers {
		switch w := &f.Workers[i]; {
		case w.BreakerOpen && w.Variant == variant:
			n.breakerOpen++
		case !w.isPresent():
		case w.Variant != variant:
			n.otherVariant++
		case w.isUnresponsive():
			n.unresponsive++
		case w.Draining:
			n.draining++
		default:
			n.eligible++
			n.busy += min(w.Held, 1)
			if w.Connected {
				n.connected++
			}
		}
	}
	return n
}

// readyStatus returns the status of a lane whose next packet could be delivered now.
func (f *Facts) readyStatus() Status {
	variant, of := "", ""
	if f.InVariant && f.VariantServes {
		variant = f.Group.Variant.Name
		of = fmt.Sprintf(" of variant %q", variant)
	}
	n := f.countWorkers(variant)
	if n.eligible == 0 {
		return f.noWorkerStatus(n, variant)
	}
	if s, ok := f.limitStatus(); ok {
		return s
	}
	s := Status{Reason: Ready, Remedy: f.workersCommand()}
	switch {
	case n.busy == n.eligible:
		s.Reason, s.Remedy = WorkersBusy, f.workCommand(variant)
		s.Text = fmt.Sprintf("all workers%s (%d) are busy with other repositories", of, n.eligible)
	case n.connected == 0:
		s.Text = "a packet is ready, and waits for the next pull of a worker" + of
	default:
		s.Text = fmt.Sprintf("a packet is ready, and %d of %d workers%s are idle; if no worker takes the packet soon, read their logs",
			n.eligible-n.busy, n.eligible, of)
	}
	return s
}

func (f *Facts) noWorkerStatus(n workerCounts, variant string) Status {
	s := Status{Reason: NoWorker, Text: "no worker is connected or has pulled recently. If a worker is running, read its log: it disconnects while its circuit breaker is open", Remedy: f.workCommand(variant)}
	switch v := &f.Group.Variant; {
	case n.unresponsive > 0:
		s.Reason, s.Remedy = Unresponsive, f.workersCommand()
		s.Text = Plural(n.unresponsive, "worker is", "workers are") + " connected, but frozen or blocked"
	case n.breakerOpen > 0:
		s.Text, s.Remedy = Plural(n.breakerOpen, "worker has", "workers have")+" paused with an open circuit breaker, because several packets failed in a row", f.workersCommand()
	case n.draining > 0:
		s.Text = Plural(n.draining, "worker is", "workers are") + " draining, and no other worker takes packets"
	case variant != "":
		s.Text = fmt.Sprintf("the workers of variant %q have left; stable workers take over unless they return", variant)
	case v.Stopped != "" && f.InVariant:
		s.Reason, s.Text = VariantStopped, stoppedVariantText(v)+", and there is no stable worker"
	case n.otherVariant > 0:
		s.Text = "no stable worker: " + Plural(n.otherVariant, "worker belongs", "workers belong") + " to a variant that does not get this repository"
	}
	return s
}

func stoppedVariantText(v *repository.Variant) string {
	return fmt.Sprintf("variant %q is stopped (%s)", v.Name, v.Stopped)
}

func (f *Facts) pausedStatus(what string) Status {
	return Status{
		Reason: Paused, Text: "the group is paused, so no worker gets " + what + "; packets can still expire during the pause",
		Remedy: strings.TrimSpace(formatCommand("group resume", f.Group.Name, "")),
	}
}
