package sqs

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/integrations/sqs/awswire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/plug"
)

// Protocol serves the clients of SQS on a node's HTTP port.
type Protocol struct {
	// Service returns what carries out the actions. It is built on the first call. Tests replace it.
	Service func() Performer

	node     plug.Node
	requests *prometheus.CounterVec
	resumer  *Service    // nil while the node starts
	used     atomic.Bool // a request has been admitted, so Service may be called
}

// Performer carries out actions. *Service implements it.
type Performer interface {
	Do(ctx context.Context, c *Call) (answer any, err error)
	Close()
}

// NewProtocol returns a *Protocol.
func NewProtocol(node plug.Node) plug.Protocol {
	p := &Protocol{node: node, requests: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "waystation_sqs_requests_total", Help: "Requests of clients of SQS, by action and by the error's code, or ok.",
	}, []string{"action", "code"})}
	var queues *queueMetrics
	if node.Registerer != nil {
		node.Registerer.MustRegister(p.requests)
		if node.Labelled != nil {
			queues = newQueueMetrics(node)
			node.Registerer.MustRegister(queues)
		}
	}
	if node.Labelled != nil {
		p.resumer = newResumer(node)
	}
	p.Service = sync.OnceValue(func() Performer {
		cfg := ConfigFor(node)
		cfg.metrics = queues
		return New(cfg)
	})
	return p
}

// ConfigFor connects a Service to a node. A draining node's refusal becomes an error of SQS, which the SDK retries.
func ConfigFor(node plug.Node) Config {
	draining := func(message string) error { return awswire.Errorf(awswire.ServiceUnavailable, "%s", message) }
	return Config{
		API: waystationv1.NewWaystationClient(node.API(draining)), Node: waystationv1.NewWaystationClient(node.OwnAPI(draining)), Logger: node.Logger,
		ContentLimit: node.ContentLimit,
	}
}

// Name implements plug.Protocol.
func (*Protocol) Name() string { return "SQS" }

// Recognises implements plug.Protocol. A client of SQS calls / or a queue's URL, which has two segments.
func (*Protocol) Recognises(r *http.Request) bool {
	path := r.URL.Path
	switch {
	case r.Method != http.MethodPost && r.Method != http.MethodGet, path != "/" && strings.Count(strings.Trim(path, "/"), "/") != 1:
		return false
	case r.URL.RawQuery != "" && r.URL.Query().Has("Action"):
		return true
	case r.Method == http.MethodGet: // a proxy in front of the console may sign its requests
		return path != "/" && awswire.SignatureOf(r) != nil
	}
	return awswire.ProtocolOf(r.Header) == awswire.JSON || awswire.SignatureOf(r) != nil ||
		strings.HasPrefix(r.Header.Get("Content-Type"), "application/x-www-form-urlencoded")
}

// Close stops running move tasks.
func (p *Protocol) Close() {
	if p.resumer != nil {
		p.resumer.Close()
	}
	if p.used.Load() {
		p.Service().Close()
	}
}

// errorOf returns an error of SQS as it is, and translates the refusals that precede an action.
func (p *Protocol) errorOf(err error) *awswire.Error {
	if e, ok := errors.AsType[*awswire.Error](err); ok {
		return e
	}
	e, code := p.node.RefusalOf(err), awswire.InternalError
	switch e.Status {
	case http.StatusBadRequest:
		code = awswire.InvalidParameterValue
	case http.StatusUnauthorized:
		code = awswire.InvalidClientTokenID
	case http.StatusForbidden:
		code = awswire.AccessDenied
	case http.StatusRequestTimeout:
		code = awswire.RequestTimeout
	case http.StatusRequestEntityTooLarge:
		code = awswire.RequestEntityTooLarge
	case http.StatusTooManyRequests:
		code = awswire.RequestThrottled
	case http.StatusServiceUnavailable:
		code = awswire.ServiceUnavailable
	}
	return &awswire.Error{Code: code, Message: e.Message}
}

// knownActions lists the values of a metric's label. Clients could otherwise create any number of series.
var knownActions = []string{
	"SendMessageBatch", "ReceiveMessage", "DeleteMessageBatch", "SendMessage", "DeleteMessage", "ChangeMessageVisibility", "ChangeMessageVisibilityBatch",
	"CreateQueue", "DeleteQueue", "PurgeQueue", "GetQueueUrl", "ListQueues", "GetQueueAttributes", "SetQueueAttributes", "AddPermission", "RemovePermission",
	"TagQueue", "UntagQueue", "ListQueueTags", "ListDeadLetterSourceQueues", "StartMessageMoveTask", "CancelMessageMoveTask", "ListMessageMoveTasks",
}

func (p *Protocol) count(action, code string) {
	if !slices.Contains(knownActions, action) {
		action = "other"
	}
	p.requests.WithLabelValues(action, code).Inc()
}
