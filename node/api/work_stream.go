package api

import (
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/delivery"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// maxUnansweredRequests bounds the settlements and renewals of one stream that are not
	// answered: who does not read is not read from.
	maxUnansweredRequests = 16_384
	// maxDeliveriesPerTake bounds the deliveries of one message.
	maxDeliveriesPerTake = 1024
	// readyPollInterval is how often a session is asked whether every partition has said
	// what it has, until it has.
	readyPollInterval = 20 * time.Millisecond
)

// workStream is one Work: a reader that carries out what the worker says, and the
// handler's goroutine that sends deliveries and answers.
type workStream struct {
	calls            *Calls
	stream           grpc.ServerStream
	session          Session
	probe            *sizeProbe // wraps the session; nil if the worker receives large messages
	group            string
	worker           string
	lastMessageLarge bool // the last message is larger than stock clients take; of the handler's goroutine

	mu            sync.Mutex
	settlements   []*waystationv1.SettlementResult // to be sent
	renewals      []*waystationv1.RenewResult      // to be sent
	unanswered    int                              // settlements and renewals that are not answered
	unsent        int                              // answers that are not sent
	returned      uint32                           // leases that were taken back, to be said
	readerDone    bool                             // the worker says no more
	workerDrained bool                             // and it takes no more
	readErr       error                            // why; io.EOF when it is done
	closed        bool

	wake      chan struct{} // something for the handler, one place
	roomFreed chan struct{} // something was sent, one place
}

func newWorkStream(c *Calls, stream grpc.ServerStream) *workStream {
	return &workStream{calls: c, stream: stream, wake: make(chan struct{}, 1), roomFreed: make(chan struct{}, 1)}
}

// run serves the stream. wg counts its reader.
func (w *workStream) run(wg *sync.WaitGroup) error {
	first, err := w.open()
	if err != nil {
		return err
	}
	defer w.session.Close()
	defer w.close()
	defer func() {
		w.calls.workerConflicts.noteStreamEnd(workerKey{first.GetOpen().GetGroup(), first.GetOpen().GetWorker()}, w.session.Err(), time.Now())
	}()
	wg.Add(1)
	go func() {
		defer wg.Done()
		w.endReading(w.readLoop(first))
	}()
	return w.sendLoop()
}

// open reads the first request, which says for which group the worker works.
func (w *workStream) open() (*waystationv1.WorkRequest, error) {
	first := new(waystationv1.WorkRequest)
	if err := receive(w.stream, first); err != nil {
		return nil, err
	}
	o := first.GetOpen()
	if o == nil {
		return nil, invalid("open", "is missing: the first request of a stream opens it")
	}
	credit := o.GetCredit()
	if c := first.GetCredit(); c != 0 {
		credit = c
	}
	cfg := delivery.SessionConfig{
		Group: o.GetGroup(), Worker: o.GetWorker(), Name: o.GetName(), LeaseMs: o.GetLeaseMs(), MaxBatch: o.GetMaxBatch(), Credit: credit,
		Variant: o.GetVariant(), Weight: o.GetWeight(), Version: o.GetVersion(), MustExist: o.GetExistingGroup(),
		Self: &delivery.WorkerDescription{
			Name: o.GetName(), Version: o.GetVersion(), Weight: o.GetWeight(), Metadata: o.GetMetadata(), HeartbeatMs: o.GetHeartbeatMs(),
		},
	}
	w.calls.workerConflicts.makeUnique(&cfg, time.Now())
	session, err := w.calls.delivery.Open(w.stream.Context(), cfg)
	if err != nil {
		return nil, err
	}
	if !o.GetLargeMessages() {
		w.probe = newSizeProbe(session, &cfg, func() { signal(w.wake) })
		session = w.probe
	}
	w.session, w.group, w.worker = session, o.GetGroup(), o.GetWorker()
	return first, nil
}

// sendLoop sends until the worker is done, the session ends or the stream breaks.
func (w *workStream) sendLoop() error {
	draining := w.calls.health.Draining()
	drained, readySent := false, false
	readyPoll := time.NewTicker(readyPollInterval)
	defer readyPoll.Stop()
	for {
		pending := w.session.Pending() // before Take: what comes after it is not counted as looked for
		sent, err := w.sendPending()
		if err != nil {
			return err
		}
		if !readySent && !pending && !w.probe.isWithholding() {
			readySent = true
			readyPoll.Stop()
			if err := w.stream.SendMsg(&waystationv1.WorkResponse{Ready: true}); err != nil {
				return err
			}
		}
		if done, err := w.finished(drained); done {
			return err
		}
		if sent {
			continue
		}
		select {
		case <-w.session.Ready():
		case <-w.wake:
		case <-readyPoll.C:
		case <-w.session.Done():
			w.endReading(w.session.Err()) // it takes nothing more
			if _, err := w.sendPending(); err != nil {
				return err
			}
			return w.session.Err()
		case <-draining:
			draining, drained = nil, true
			readySent = true // what it may take now is not what there is
			readyPoll.Stop()
			w.session.Drain()
			if err := w.stream.SendMsg(&waystationv1.WorkResponse{Draining: true}); err != nil {
				return err
			}
		case <-w.stream.Context().Done():
			if w.lastMessageLarge {
				w.calls.log.Warn("a worker's stream ended at a message of more than 4 MiB: if this happens again, have its gRPC client receive larger messages (grpc.max_receive_message_length)",
					"group", w.group, "worker", w.worker)
			}
			return w.stream.Context().Err()
		}
	}
}

// finished says whether nothing more is to be done: the worker is done and was
// answered, or the node drains and the worker holds nothing.
func (w *workStream) finished(drained bool) (bool, error) {
	holds := w.session.Held() > 0 // before the answers are counted: whoever settles the last one is owed one
	w.mu.Lock()
	ended, cause, idle, workerDrained := w.readerDone, w.readErr, w.unanswered+w.unsent == 0, w.workerDrained
	w.mu.Unlock()
	switch {
	case !idle:
		return false, nil
	case ended && errors.Is(cause, io.EOF):
		if workerDrained { // it drained and went: what it has not settled it will never run
			w.session.Release()
		}
		return true, nil
	case ended:
		return true, cause
	case drained && !holds:
		return true, errDraining
	}
	return false, nil
}

// sendPending sends what there is, and says whether there was anything.
func (w *workStream) sendPending() (bool, error) {
	w.mu.Lock()
	answers := &waystationv1.WorkResponse{Settlements: takeAnswers(&w.settlements), Renewals: takeAnswers(&w.renewals), Returned: w.returned}
	ended := w.readerDone
	w.returned = 0
	w.mu.Unlock()
	n := len(answers.GetSettlements()) + len(answers.GetRenewals())
	var taken []delivery.Delivery
	if !ended { // who says no more cannot settle either
		pooled := pooledSlice[delivery.Delivery](&w.calls.deliveryPool)
		*pooled = w.session.Take(maxDeliveriesPerTake, *pooled)
		taken = *pooled
		defer func() {
			clear(taken)
			w.calls.deliveryPool.Put(pooled)
		}()
	}
	if len(taken) == 0 && n == 0 && answers.Returned == 0 {
		return false, nil
	}
	returnable := len(taken) > 0 && w.session.Returnable()
	answers.Returnable = returnable
	for list := taken; ; {
		fit := delivery.CountFitting(list, maxMessageBytes)
		if fit == 1 && len(list[0].Packet) > maxMessageBytes && len(answers.GetSettlements())+len(answers.GetRenewals()) > 0 {
			fit = 0 // the answers go first, in a message that every client receives
		}
		if err := w.sendMessage(answers, n, list[:fit]); err != nil {
			return false, err
		}
		if list = list[fit:]; len(list) == 0 {
			break
		}
		answers = &waystationv1.WorkResponse{Returnable: returnable}
	}
	w.mu.Lock()
	w.unsent -= n
	w.calls.unread.add(-n)
	w.mu.Unlock()
	signal(w.roomFreed)
	return true, nil
}

// sendMessage sends n answers and deliveries in one message.
func (w *workStream) sendMessage(answers *waystationv1.WorkResponse, n int, list []delivery.Delivery) error {
	pooled := pooledSlice[byte](&w.calls.messagePool)
	message, err := proto.MarshalOptions{}.MarshalAppend(slices.Grow(*pooled, copiedSize(list)+64*n), answers)
	if err != nil {
		return err
	}
	raw := appendDeliveries(message, list)
	if raw.Parts == nil { // else gRPC holds packets too, which are nobody's to use again
		*pooled = raw.Bytes
		raw.Release = func() { w.calls.messagePool.Put(pooled) }
	}
	if err := w.stream.SendMsg(raw); err != nil {
		return err
	}
	w.lastMessageLarge = len(list) == 1 && len(list[0].Packet) > maxMessageBytes
	return nil
}

// takeAnswers takes the first answers off a list, as many as one message has.
func takeAnswers[T any](list *[]T) []T {
	first := *list
	if len(first) <= maxAnswersPerMessage {
		*list = nil
		return first
	}
	*list = first[maxAnswersPerMessage:]
	return first[:maxAnswersPerMessage:maxAnswersPerMessage]
}

// readLoop carries out request after request.
func (w *workStream) readLoop(req *waystationv1.WorkRequest) error {
	for {
		if err := w.handleRequest(req); err != nil {
			return err
		}
		req = new(waystationv1.WorkRequest)
		if err := receive(w.stream, req); err != nil {
			return err
		}
		if req.GetOpen() != nil {
			return invalid("open", "is there twice: it belongs into the first request alone")
		}
	}
}

func (w *workStream) handleRequest(req *waystationv1.WorkRequest) error {
	if !w.reserve(len(req.GetSettlements()) + len(req.GetRenewals())) {
		return io.EOF
	}
	if list := settlementsOf(req.GetSettlements()); len(list) > 0 {
		w.session.Settle(list, w.onSettled)
	}
	if list := leaseRefsOf(req.GetRenewals()); len(list) > 0 {
		w.session.Renew(list, w.onRenewed)
	}
	if credit := req.GetCredit(); req.GetOpen() == nil && (credit > 0 || isHeartbeat(req)) {
		w.session.SetCredit(credit)
	}
	if list := leaseRefsOf(req.GetReturns()); len(list) > 0 { // after the credit, or the worker would get the same again
		w.session.Return(list)
		w.mu.Lock()
		w.returned += uint32(len(list))
		w.mu.Unlock()
		signal(w.wake)
	}
	if req.GetDrain() {
		w.mu.Lock()
		w.workerDrained = true
		w.mu.Unlock()
		w.session.Drain()
	}
	return nil
}

// isHeartbeat says that the worker has nothing to say but that it lives.
func isHeartbeat(req *waystationv1.WorkRequest) bool {
	return len(req.GetSettlements())+len(req.GetRenewals())+len(req.GetReturns()) == 0 && !req.GetDrain()
}

// reserve waits until n more answers may be outstanding; false when the stream
// is to end.
func (w *workStream) reserve(n int) bool {
	for {
		w.mu.Lock()
		used := w.unanswered + w.unsent
		fits := used == 0 || used+n <= w.calls.unread.streamLimit(w.unsent, maxUnansweredRequests)
		if fits && !w.closed {
			w.unanswered += n
		}
		closed := w.closed
		w.mu.Unlock()
		if closed || fits {
			return !closed
		}
		select {
		case <-w.roomFreed:
		case <-w.stream.Context().Done():
			return false
		}
	}
}

func (w *workStream) onSettled(outcomes []delivery.SettleReply) {
	results := make([]waystationv1.SettlementResult, len(outcomes)) // one allocation for all
	w.mu.Lock()
	for i := range outcomes {
		fillSettlement(&results[i], &outcomes[i])
		w.settlements = append(w.settlements, &results[i])
	}
	w.countAnswersAndUnlock(len(outcomes))
}

func (w *workStream) onRenewed(outcomes []delivery.RenewReply) {
	w.mu.Lock()
	for i := range outcomes {
		w.renewals = append(w.renewals, renewResult(&outcomes[i]))
	}
	w.countAnswersAndUnlock(len(outcomes))
}

// countAnswersAndUnlock ends what settled and renewed began: it unlocks.
func (w *workStream) countAnswersAndUnlock(n int) {
	w.unanswered -= n
	if !w.closed {
		w.unsent += n
		w.calls.unread.add(n)
	}
	w.mu.Unlock()
	signal(w.wake)
}

func (w *workStream) endReading(cause error) {
	w.mu.Lock()
	w.readerDone, w.readErr = true, cause
	w.mu.Unlock()
	signal(w.wake)
}

func (w *workStream) close() {
	w.mu.Lock()
	w.closed = true
	w.calls.unread.add(-w.unsent)
	w.mu.Unlock()
	signal(w.roomFreed)
}
