package sqs

import (
	"time"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// handled is a request about a received message, or an entry of a batch of such requests.
type handled struct {
	ID, QueueURL, ReceiptHandle string
	VisibilityTimeout           *int
}

// handleAction deletes messages, or changes their visibility. It returns an error for each entry.
type handleAction func(q *queue, entries []handled) []error

func (o *op) deleteMessage(in *handled) (any, error) { return nil, o.handleOne(in, o.deleteAll) }

func (o *op) changeVisibility(in *handled) (any, error) { return nil, o.handleOne(in, o.changeAll) }

func (o *op) handleOne(in *handled, action handleAction) error {
	q, err := o.open(in.QueueURL, recent)
	if err != nil {
		return err
	}
	return action(q, []handled{*in})[0]
}

type succeededEntry struct{ ID string }

// The requests and answers of the two batches differ only in the names that the Query protocol gives their entries.
type (
	deleteBatchRequest struct {
		QueueURL string
		Entries  []handled `query:"DeleteMessageBatchRequestEntry"`
	}
	deleteBatchAnswer struct {
		Successful []succeededEntry `query:"DeleteMessageBatchResultEntry" aws:"always"`
		Failed     []failedEntry    `query:"BatchResultErrorEntry"`
	}
	changeBatchRequest struct {
		QueueURL string
		Entries  []handled `query:"ChangeMessageVisibilityBatchRequestEntry"`
	}
	changeBatchAnswer struct {
		Successful []succeededEntry `query:"ChangeMessageVisibilityBatchResultEntry" aws:"always"`
		Failed     []failedEntry    `query:"BatchResultErrorEntry"`
	}
)

func (o *op) deleteMessageBatch(in *deleteBatchRequest) (any, error) {
	return o.handleBatch(in.QueueURL, in.Entries, o.deleteAll)
}

func (o *op) changeVisibilityBatch(in *changeBatchRequest) (any, error) {
	out, err := o.handleBatch(in.QueueURL, in.Entries, o.changeAll)
	return (*changeBatchAnswer)(out), err
}

func (o *op) handleBatch(url string, entries []handled, action handleAction) (*deleteBatchAnswer, error) {
	q, err := o.open(url, recent)
	if err != nil {
		return nil, err
	}
	if err := checkBatch(o, entries, func(e handled) string { return e.ID }); err != nil {
		return nil, err
	}
	out, errs := &deleteBatchAnswer{}, action(q, entries)
	for i, err := range errs {
		if err != nil {
			out.Failed = append(out.Failed, o.failedEntry(entries[i].ID, err))
		} else {
			out.Successful = append(out.Successful, succeededEntry{entries[i].ID})
		}
	}
	return out, o.batchError(errs)
}

func (o *op) deleteAll(q *queue, entries []handled) []error {
	errs := make([]error, len(entries))
	var valid []handle
	var places []int
	for i, e := range entries {
		var h handle
		if h, errs[i] = q.parseHandle(e.ReceiptHandle); errs[i] == nil {
			valid, places = append(valid, h), append(places, i)
		}
	}
	for i, err := range o.settle(o.cfg.API, q, valid, waystationv1.Outcome_DONE) {
		if hasCode(err, codeStale) { // SQS accepts the deletion of a message that is gone
			var state string
			if state, err = o.stateOf(q, valid[i]); state != "" {
				err = expired(valid[i])
			}
		}
		if errs[places[i]] = err; err == nil {
			o.add(q, deletedMessages, 1)
		}
	}
	return errs
}

func expired(h handle) error {
	return invalidValue("ReceiptHandle", h, "The receipt handle has expired.")
}

func (o *op) changeAll(q *queue, entries []handled) []error {
	errs := make([]error, len(entries))
	var leases []*waystationv1.LeaseRef
	var places []int
	for i, e := range entries {
		var lease *waystationv1.LeaseRef
		if lease, errs[i] = renewalOf(q, e); errs[i] == nil {
			leases, places = append(leases, lease), append(places, i)
		}
	}
	for i, err := range o.renew(q, leases) {
		if hasCode(err, codeStale) || hasCode(err, codeInvalid) {
			err = o.changeLate(q, leases[i])
		}
		errs[places[i]] = err
	}
	return errs
}

func renewalOf(q *queue, e handled) (*waystationv1.LeaseRef, error) {
	h, err := q.parseHandle(e.ReceiptHandle)
	if err != nil {
		return nil, err
	}
	if e.VisibilityTimeout == nil {
		return nil, missing(attrVisibility)
	}
	seconds, err := checkVisibility(e.VisibilityTimeout, 0)
	return &waystationv1.LeaseRef{RepoId: h.repo, LeaseToken: h.token, Sequence: h.sequence, LeaseMs: new(uint32(seconds) * 1000)}, err
}

// changeLate handles a change of visibility whose lease has ended. As in SQS, a standard queue applies the change to the
// message's present receive. A message that is visible stays visible.
func (o *op) changeLate(q *queue, lease *waystationv1.LeaseRef) error {
	h := handle{lease.GetSequence(), lease.GetLeaseToken(), lease.GetRepoId()}
	switch state, err := o.stateOf(q, h); {
	case err != nil:
		return err
	case state == "":
		return invalidValue("ReceiptHandle", h, "Message does not exist or is not available for visibility timeout change.")
	case q.fifo:
		return expired(h)
	case state != "leased":
		return nil
	}
	repo, err := call(o, o.cfg.Node.GetRepository, &waystationv1.GetRepositoryRequest{RepoId: h.repo, Group: q.name})
	for _, lane := range repo.GetGroups() {
		if lease.LeaseToken = lane.GetLeaseToken(); lease.GetLeaseToken() != 0 {
			err = o.renew(q, []*waystationv1.LeaseRef{lease})[0]
		}
	}
	if hasCode(err, codeStale) { // that lease has just ended too
		return nil
	}
	return err
}

// stateOf returns the state of a message that is still in the queue, and "" for any other. It reads with the node's
// authority, so call it only after the API has admitted a settlement or renewal of the caller for this queue.
func (o *op) stateOf(q *queue, h handle) (string, error) {
	lane, err := call(o, o.cfg.Node.ReadLane, &waystationv1.ReadLaneRequest{Group: q.name, RepoId: h.repo, From: h.sequence, Limit: 1})
	if hasCode(err, codeNotFound) { // the repository is forgotten
		return "", nil
	}
	for _, p := range lane.GetPackets() {
		if state := p.GetState(); p.GetSequence() == h.sequence && (state == "waiting" || state == "delayed" || state == "leased") {
			return state, nil
		}
	}
	return "", err
}

// settle returns an error for each handle. The functions in details complete each settlement.
func (o *op) settle(api waystationv1.WaystationClient, q *queue, handles []handle, outcome waystationv1.Outcome, details ...func(*waystationv1.Settlement)) []error {
	return callEach(o, handles, func(handles []handle) ([]error, error) {
		request := &waystationv1.SettleRequest{Group: q.name, Settlements: make([]*waystationv1.Settlement, len(handles))}
		for i, h := range handles {
			request.Settlements[i] = &waystationv1.Settlement{RepoId: h.repo, Sequence: h.sequence, LeaseToken: h.token, Outcome: outcome}
			for _, add := range details {
				add(request.Settlements[i])
			}
		}
		answer, err := api.Settle(o.ctx, request)
		return errorsOf(answer.GetResults()), err
	})
}

// renew returns an error for each lease. If a retry finds that a lease has ended, and the requested time has passed, the
// renewal has succeeded. An earlier try without an answer may have ended the lease, and the message may have a new receiver.
func (o *op) renew(q *queue, leases []*waystationv1.LeaseRef) []error {
	began, isRetry := time.Now(), false
	return callEach(o, leases, func(leases []*waystationv1.LeaseRef) ([]error, error) {
		answer, err := o.cfg.API.Renew(o.ctx, &waystationv1.RenewRequest{Group: q.name, Leases: leases})
		errs := errorsOf(answer.GetResults())
		for i := range errs {
			if isRetry && hasCode(errs[i], codeStale) && time.Since(began).Milliseconds() >= int64(leases[i].GetLeaseMs()) {
				errs[i] = nil
			}
		}
		isRetry = true
		return errs, err
	})
}

func errorsOf[R interface{ GetError() *waystationv1.Error }](results []R) []error {
	errs := make([]error, len(results))
	for i, r := range results {
		errs[i] = refusalOf(r.GetError())
	}
	return errs
}
