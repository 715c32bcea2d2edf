package route

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/cpulabel"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// The back-off after a failed stream.
const (
	minReconnectDelay = 20 * time.Millisecond
	maxReconnectDelay = 500 * time.Millisecond
)

var errSilent = errors.New("no answer within the answer timeout")

// run opens a stream whenever there are packets to send, until the link is closed.
func (l *forwardLink) run() {
	cpulabel.Set()
	defer close(l.stopped)
	delay := cadence.Backoff{Min: minReconnectDelay, Max: maxReconnectDelay}
	for {
		select {
		case <-l.wake:
		case <-l.ctx.Done():
			l.failAll(0)
			return
		}
		answered, err := l.runStream()
		if answered {
			delay.Reset()
		}
		if l.ctx.Err() == nil {
			l.r.log.Info("forwarding stream ended", slog.String("node", l.node.ID), slog.Any("error", err))
		}
		l.failAll(delay.Next())
	}
}

var publishStreamDesc = &waystationv1.Waystation_ServiceDesc.Streams[0] // PublishStream

// runStream opens a stream and runs it until it breaks. It reports whether any answer arrived.
func (l *forwardLink) runStream() (answered bool, err error) {
	conn, err := l.r.conns.Conn(l.node.ID, l.node.PeerAddr)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithCancelCause(l.ctx)
	defer cancel(nil)
	s, err := conn.NewStream(ctx, publishStreamDesc, waystationv1.Waystation_PublishStream_FullMethodName, l.r.callOption)
	if err != nil {
		return false, fmt.Errorf("open stream: %w", err)
	}
	watchdog := l.watchSilence(cancel)
	defer watchdog.Stop()
	broken := make(chan struct{})
	var receiveErr error
	go func() {
		defer close(broken)
		answered, receiveErr = l.receiveLoop(s)
	}()
	l.sendLoop(s, broken)
	<-broken
	if errors.Is(context.Cause(ctx), errSilent) {
		return answered, errSilent
	}
	return answered, receiveErr
}

func (l *forwardLink) sendLoop(s grpc.ClientStream, broken <-chan struct{}) {
	holdTimer := time.NewTimer(maxFrameDelay)
	defer holdTimer.Stop()
	frames := codec.NewFrameSender(s, l.r.buffers)
	holding, waited := false, false
	for {
		f, held := l.nextFrame(waited)
		if f == nil {
			if held && !holding {
				holdTimer.Reset(maxFrameDelay) // further packets do not restart the delay
			}
			holding, waited = held, false
			var holdExpired <-chan time.Time
			if held {
				holdExpired = holdTimer.C
			}
			select {
			case <-l.wake:
			case <-holdExpired:
				waited = true
			case <-broken:
				return
			}
			continue
		}
		holding, waited = false, false
		if err := frames.Send(f.buf, true); err != nil {
			return // receiveLoop gets the error
		}
	}
}

// receiveLoop passes answers to their sinks until the stream ends.
func (l *forwardLink) receiveLoop(s grpc.ClientStream) (answered bool, err error) {
	var raw codec.Raw
	var out resultGatherer
	for {
		if err := s.RecvMsg(&raw); err != nil {
			return answered, err
		}
		if err := l.handleResults(raw.Bytes, &out); err != nil {
			return answered, err
		}
		answered = true
	}
}

// handleResults passes the results in one response message to their sinks.
func (l *forwardLink) handleResults(message []byte, out *resultGatherer) error {
	l.mu.Lock()
	l.silentSince = time.Now()
	l.framesSinceAnswer = 0
	results, unsent := wire.ScanResults(message), false
	for results.Next() {
		if unsent = results.Index >= l.sent; unsent {
			break
		}
		s, ok := l.unanswered.Take(results.Index)
		if !ok {
			continue // the packet was abandoned
		}
		l.releaseLoad(&s)
		v := &results.Result
		r := actors.PublishResult{
			Index: s.index, Repo: v.Repo, ID: v.ID, Seq: repository.Seq(v.Sequence), Duplicate: v.Duplicate, ContentDiffers: v.ContentDiffers,
			DeadGroup: v.DeadGroup, DeadSeq: repository.Seq(v.DeadSequence), Withdrawn: v.Withdrawn,
		}
		if v.Code != "" {
			r.Refusal = &refuse.Refusal{
				Code: v.Code, Field: v.Field, Message: v.Message,
				RetryAfter: time.Duration(v.RetryAfterMs) * time.Millisecond, Expected: v.Expected,
				Leader: l.r.leaderHint(s.partition, l.node.ID),
			}
		}
		*out.Next(s.sink) = r
	}
	l.wakeSender()
	l.mu.Unlock()
	out.Flush()
	if unsent {
		return errors.New("received an answer to a packet that was not sent")
	}
	return results.Err()
}

// pauseThreshold detects a pause of this process: the timer fires later than this. Answers may have
// arrived during the pause and not been read yet, so the timeout starts again.
const pauseThreshold = 500 * time.Millisecond

// watchSilence cancels the stream if it has unanswered packets and no answer arrives for
// Config.AnswerTimeout.
func (l *forwardLink) watchSilence(cancel context.CancelCauseFunc) *time.Timer {
	limit := l.r.cfg.AnswerTimeout
	var t *time.Timer
	ready, due := make(chan struct{}), time.Now().Add(limit)
	t = time.AfterFunc(limit, func() {
		<-ready
		l.mu.Lock()
		if time.Since(due) > pauseThreshold {
			l.silentSince = time.Now()
		}
		left := limit
		if l.unanswered.Len() > 0 {
			left = limit - time.Since(l.silentSince)
		}
		l.mu.Unlock()
		if left <= 0 {
			cancel(errSilent)
			return
		}
		due = time.Now().Add(left)
		t.Reset(left)
	})
	close(ready)
	return t
}
