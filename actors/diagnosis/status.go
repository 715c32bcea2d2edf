package diagnosis

import (
	"fmt"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/shell"
)

// Of decides a lane's status. If several causes apply, the reason is the one that must end first. The text also mentions a
// stopped variant, and why new packets are refused.
func Of(f *Facts) Status {
	s := f.cause()
	if v := &f.Group.Variant; v.Stopped != "" && f.InVariant && s.Reason != VariantStopped {
		s.Text += "; " + stoppedVariant(v) + ", so stable workers get this repository"
	}
	if f.Full && s.Reason != BacklogFull {
		s.Text += "; " + f.fullBacklog()
	}
	if f.Stopped && s.Reason != Stopped {
		s.Text += "; " + stoppedActor
	}
	s.Text = oneLine(s.Text)
	return s
}

func (f *Facts) cause() Status {
	l, next := &f.Lane, &f.Lane.Next
	switch {
	case l.Blocked != 0:
		return Status{
			Reason: Blocked, Text: "held by " + letter(&l.Letter) + " until it is redriven or discarded", SinceMs: l.Letter.AtMs,
			Remedy: fmt.Sprintf("%s --sequence %d", f.dead("redrive"), l.Blocked),
		}
	case l.Parking:
		return Status{Reason: Parked, Text: "a packet failed for good, and those behind it are being parked as dead letters", Remedy: f.dead("list")}
	case l.Token != 0:
		return f.leased()
	case next.Seq == 0:
		return f.empty()
	case next.RetryMs > f.NowMs:
		return Status{
			Reason: Backoff, Text: f.failed(next.Attempts), SinceMs: next.Failure.AtMs, UntilMs: next.RetryMs,
			Remedy: f.workers(),
		}
	case next.DeliverMs > f.NowMs:
		return Status{
			Reason: Delayed, Text: fmt.Sprintf("packet %d was sent with a delay of %s", next.Seq, span(next.DeliverMs-next.AcceptedMs)),
			SinceMs: next.AcceptedMs, UntilMs: next.DeliverMs,
		}
	}
	s := f.runnable()
	s.SinceMs = max(next.AcceptedMs, next.DeliverMs, next.RetryMs, next.RunnableMs)
	if next.RetryMs != 0 {
		s.Text += "; " + f.failed(next.Attempts)
	}
	return s
}

// failed describes the failures of the next packet, of which so many were charged.
func (f *Facts) failed(charged uint32) string {
	next := &f.Lane.Next
	often := fmt.Sprintf("%d of %d attempts", charged, f.Group.MaxAttempts)
	if charged == 0 {
		often = "without an attempt charged"
	}
	text := fmt.Sprintf("packet %d failed %s, last with %s", next.Seq, often, failure(&next.Failure))
	if next.Failure.Silent {
		text += fmt.Sprintf(": the worker died, lost its connection or did not renew in time (the group's --lease is %s)", span(int64(f.Group.LeaseMs)))
	}
	return text
}

func (f *Facts) leased() Status {
	l := &f.Lane
	s := Status{Reason: Leased, SinceMs: l.LeasedMs, UntilMs: f.LeasedUntilMs, Remedy: f.workers()}
	settled := "nothing settled"
	if l.Progress {
		settled = "earlier packets settled"
	}
	s.Text = fmt.Sprintf("packet %d is leased by %s, %s", l.Next.Seq, worker(l.Holder), settled)
	for i := range f.Workers {
		switch w := &f.Workers[i]; {
		case w.ID != l.Session:
		case w.hangs():
			s.Text += "; the worker has been silent for " + span(w.SilentMs)
		case !w.present():
			s.Text += "; the worker is disconnected, and the packet waits for the end of the lease"
		}
	}
	if l.Next.RetryMs != 0 {
		s.Text += "; " + f.failed(max(l.Next.Attempts, 1)-1)
	}
	if limit, ok := f.limited(); ok {
		s.Text += "; " + limit.Text
	}
	return s
}

const stoppedActor = "new packets are refused: the repository is stopped because its actor kept failing"

func (f *Facts) fullBacklog() string {
	const full = "new packets are refused: the backlog is full"
	switch f.Slowest {
	case "":
		return full + " of packets that no group asked for, until their retention ends"
	case f.Group.Name:
		return full + ", and waits for this group"
	}
	return fmt.Sprintf("%s, and waits for group %q", full, f.Slowest)
}

// empty is the status of a lane in which no packet waits.
func (f *Facts) empty() Status {
	count, first := &f.Lane.Count, &f.Lane.Letter
	switch {
	case f.Stopped:
		return Status{Reason: Stopped, Text: stoppedActor, Remedy: command("repo", f.Repo, "--unpark")}
	case f.Full && f.Slowest == "":
		return Status{Reason: BacklogFull, Text: f.fullBacklog()}
	case f.Full:
		return Status{Reason: BacklogFull, Text: f.fullBacklog(), Remedy: "workers --group " + shell.Word(f.Slowest)}
	case first.Seq == 0:
		return Status{Reason: Idle, Text: "nothing waits" + skipped(f.Group.Start)}
	case count.Parked > 0:
		return Status{
			Reason: Parked, SinceMs: first.AtMs, Remedy: f.dead("redrive"),
			Text: fmt.Sprintf("%s parked among the dead letters, which begin with %s", plural(count.Parked, "packet is", "packets are"), letter(first)),
		}
	}
	return Status{
		Reason: DeadLetters, SinceMs: first.AtMs, Remedy: f.dead("list"),
		Text: fmt.Sprintf("nothing waits, but %s given up, first %s%s", plural(count.Dead, "packet was", "packets were"), letter(first), f.expiry()),
	}
}

// skipped says which packets a group never gets because of its start. Its cursors look as if it had settled them.
func skipped(start repository.Start) string {
	switch start {
	case repository.StartLatest:
		return "; the group skips packets from before it was made (--start latest)"
	case repository.StartTime:
		return "; the group skips packets from before its --start time"
	default:
		return ""
	}
}

// expiry says where a time to live is set, if the first dead letter expired. The group's may have changed since.
func (f *Facts) expiry() string {
	if f.Lane.Letter.Reason != repository.ReasonExpired {
		return ""
	}
	group := "none"
	if ms := f.Group.TimeToLiveMs; ms != 0 {
		group = span(int64(ms))
	}
	return ": its time to live passed, which is the sender's --ttl, or else the group's --time-to-live (now " + group + ")"
}

// staff counts the workers that are present.
type staff struct {
	able, busy, connected int // may get the lane; of these: hold packets, have a stream or pull open
	hung                  int // could get the lane, but are unresponsive
	others                int // work for another variant than the lane's
}

func (f *Facts) staff(variant string) (n staff) {
	for i := range f.Workers {
		switch w := &f.Workers[i]; {
		case !w.present():
		case w.Variant != variant:
			n.others++
		case w.hangs():
			n.hung++
		default:
			n.able++
			n.busy += min(w.Held, 1)
			if w.Connected {
				n.connected++
			}
		}
	}
	return n
}

// runnable is the status of a lane whose next packet could be delivered now.
func (f *Facts) runnable() Status {
	variant, of := "", ""
	if f.InVariant && f.VariantServes {
		variant = f.Group.Variant.Name
		of = fmt.Sprintf(" of variant %q", variant)
	}
	n := f.staff(variant)
	if n.able == 0 {
		return f.unstaffed(n, variant)
	}
	if s, ok := f.limited(); ok {
		return s
	}
	s := Status{Reason: Ready, Remedy: f.workers()}
	switch {
	case n.busy == n.able:
		s.Reason, s.Remedy = WorkersBusy, f.work(variant)
		s.Text = fmt.Sprintf("all workers%s (%d) are busy with other repositories", of, n.able)
	case n.connected == 0:
		s.Text = "waits for the next pull of a worker" + of
	default:
		s.Text = fmt.Sprintf("waits to be taken: %d of %d workers%s hold no packets; if this lasts, read their logs",
			n.able-n.busy, n.able, of)
	}
	return s
}

func (f *Facts) unstaffed(n staff, variant string) Status {
	s := Status{Reason: NoWorker, Text: "no worker is connected or has pulled lately (one with an open breaker disconnects: see its log)", Remedy: f.work(variant)}
	switch v := &f.Group.Variant; {
	case n.hung > 0:
		s.Reason, s.Remedy = Unresponsive, f.workers()
		s.Text = plural(n.hung, "worker is", "workers are") + " connected, but no heartbeats arrive"
	case variant != "":
		s.Text = fmt.Sprintf("the workers of variant %q have left; stable workers take over unless they return", variant)
	case v.Stopped != "" && f.InVariant:
		s.Reason, s.Text = VariantStopped, stoppedVariant(v)+", and there is no stable worker"
	case n.others > 0:
		s.Text = "no stable worker: " + plural(n.others, "worker belongs", "workers belong") + " to a variant that does not get this repository"
	}
	return s
}

func stoppedVariant(v *repository.Variant) string {
	return fmt.Sprintf("variant %q is stopped (%s)", v.Name, v.Stopped)
}

func (f *Facts) limited() (s Status, ok bool) {
	g := &f.Group
	switch {
	case f.GroupLimited:
		s.Text = fmt.Sprintf("the group's rate limit of %d/s is used up", g.RateLimit)
		s.Remedy = command("group set", g.Name, fmt.Sprint("--rate-limit ", 2*g.RateLimit))
	case f.WorkerLimited:
		s.Text = fmt.Sprintf("each worker gets at most %d/s, and less while it is slow or fails", g.WorkerRate)
		s.Remedy = command("group set", g.Name, fmt.Sprint("--worker-rate ", 2*g.WorkerRate))
	default:
		return s, false
	}
	s.Reason = RateLimited
	return s, true
}
