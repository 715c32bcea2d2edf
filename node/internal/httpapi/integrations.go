package httpapi

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/api"
	"github.com/waystation/waystation/node/plug"
)

// plugIn creates the integrations that serve on this port: see package plug.
func (h *Handler) plugIn(in plug.Integrations) {
	node := h.forIntegrations()
	for _, create := range in.Protocols {
		p := create(node)
		h.protocols = append(h.protocols, &protocol{p, &access.Rule{Action: p.Name(), Traits: access.NoNamespace | access.InStream}})
	}
	h.plugged = map[string]plug.Route{}
	for name, create := range in.Routes {
		h.plugged[name] = create(node)
	}
	if h.webhooks = in.Webhooks; h.webhooks != nil {
		h.storeRequest = h.webhooks.Metadata(h.cfg.WebhookSecrets)
	}
}

// Close ends the background work of the integrations, such as the move tasks of SQS. Call it after the last request has ended.
func (h *Handler) Close() {
	for _, p := range h.protocols {
		p.Close()
	}
}

func (h *Handler) forIntegrations() plug.Node {
	local := sync.OnceValue(func() *api.Local { return api.NewLocal(h.calls) })
	return plug.Node{
		API: func(draining func(string) error) grpc.ClientConnInterface { return localCalls{local(), h, draining} },
		OwnAPI: func(draining func(string) error) grpc.ClientConnInterface {
			return localCalls{local().AsNode(), h, draining}
		},
		RefusalOf: func(err error) plug.Refusal {
			e := api.ErrorOf(err)
			h.logInternal(e)
			return plugRefusal(e)
		},
		TrackAnswer: api.TrackAnswer, ContentLimit: h.cfg.ContentLimit, Logger: h.cfg.Logger, Registerer: h.cfg.Registerer,
		Restarting: h.isRestarting, Labelled: h.cfg.Labelled, Ready: func() bool { return h.cfg.Health.UnreadyReason() == "" },
	}
}

func plugRefusal(e *refuse.Refusal) plug.Refusal {
	return plug.Refusal{Status: api.HTTPStatus(e), Message: e.Error(), Detail: api.ErrorProto(e)}
}

// localCalls is the connection through which an integration calls the API.
type localCalls struct {
	local    *api.Local
	h        *Handler
	draining func(message string) error
}

// Invoke implements grpc.ClientConnInterface.
func (c localCalls) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	err := c.local.Invoke(ctx, method, request, response, options...)
	if status.Code(err) == codes.Unavailable && c.h.isDraining() {
		return c.draining(api.ErrDraining.Message)
	}
	return err
}

// NewStream implements grpc.ClientConnInterface. An integration may open streams only to publish.
func (c localCalls) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	if method != waystationv1.Waystation_PublishStream_FullMethodName {
		return c.local.NewStream(ctx, desc, method)
	}
	return api.NewFrameStream(ctx, c), nil
}

func (h *Handler) isRestarting() bool { return h.calls == nil || h.isDraining() }

func (h *Handler) isDraining() bool {
	select {
	case <-h.cfg.Health.Draining():
		return true
	default:
		return false
	}
}

// localContext returns a context that holds a request's credentials and connection, in the form that api.Local needs.
func localContext(r *http.Request, authorization, namespaces []string) context.Context {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	ctx := peer.NewContext(r.Context(), &peer.Peer{LocalAddr: local})
	return metadata.NewIncomingContext(ctx, metadata.MD{
		"authorization": authorization, "x-forwarded-for": r.Header["X-Forwarded-For"], namespace.MetadataKey: namespaces,
	})
}

// servePlugged passes an admitted request to the integration that has its route.
func (h *Handler) servePlugged(w http.ResponseWriter, r *http.Request, p requestParams) error {
	route := h.plugged[p.route.Name]
	if route == nil {
		return errNoRoute
	}
	body, release, err := h.readPlugged(w, r, route)
	if err != nil {
		return err
	}
	defer release()
	var waits plug.Waits
	if h.cfg.ToolWaits != nil {
		waits = requestWaits{h, r}
	}
	ctx, finish := api.TrackAnswer(localContext(r, r.Header["Authorization"], p.namespaces))
	sent := false
	defer func() { finish(sent) }()
	code, answer, err := route.Serve(w.Header(), r.WithContext(ctx), body, waits)
	switch e, ofBody := errors.AsType[*plug.BodyError](err); {
	case ofBody && e.TooLarge:
		return api.TooLarge("body", e.Message)
	case ofBody:
		return refuse.Invalid("body", e.Message)
	case err == nil:
		sent = h.writeBody(w, code, answer)
	}
	return err
}

// readPlugged reads a request body, and reserves the memory that the route needs to decode it. Small bodies reserve nothing. Otherwise
// calls that wait for work would always hold part of the budget, and a body that needs the whole budget would never be read.
func (h *Handler) readPlugged(w http.ResponseWriter, r *http.Request, route plug.Route) (body []byte, release func(), err error) {
	limit, copies := route.BodyLimit()
	if body, release, err = h.readBody(w, r, limit, "body"); err != nil {
		return nil, nil, err
	}
	if release(); len(body) <= smallBodyBytes {
		return body, func() {}, nil
	}
	release, err = h.reserveBody(access.FromContext(r.Context()), copies*int64(len(body)))
	return body, release, err
}

// writePluggedError responds to a refused request in the form of the integration that has its route.
func (h *Handler) writePluggedError(w http.ResponseWriter, r *http.Request, route plug.Route, e *refuse.Refusal) {
	body := route.Refuse(r, plugRefusal(e))
	discardBody(r)
	h.beginError(w, e)
	w.Header().Set("Content-Type", "application/json")
	h.writeBody(w, api.HTTPStatus(e), body)
}
