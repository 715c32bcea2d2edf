// Package mcp lets coding agents take and send work over the Model Context Protocol. route.go serves /mcp on a node, and
// command.go serves standard input and output. Both use the tools of package mcptools.
package mcp

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"runtime/debug"
	"sync"

	sdk "github.com/modelcontextprotocol/go-sdk/mcp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/integrations/mcp/mcptools"
	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/version"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/plug"
)

// A request to /mcp is admitted twice. The request itself needs any valid key, and is subject to the same guards and limits as on
// other routes. The requested tool then makes API calls through plug.Node, with the request's credentials. Each such call is
// admitted like the same call over gRPC. The MCP SDK gets the request only after the body is in memory, and the SDK's response is
// buffered. So the usual deadlines and memory budget apply here too.

const (
	// maxMCPBytes limits a request body, and is far more than a model writes in one call. The MCP SDK decodes a body several times, so a body
	// reserves its size multiplied by mcpCopies in the memory budget. maxMCPTokens limits the number of JSON tokens in a body.
	maxMCPBytes  = 1 << 20
	mcpCopies    = 8
	maxMCPTokens = 4096
	// maxMCPBatch limits the messages of one request. Only the protocol version 2025-03-26 has batches.
	maxMCPBatch = 16
	// maxIDSearchBytes limits how much of a refused request is read to find its id.
	maxIDSearchBytes = 16 << 10
)

type route struct {
	node   plug.Node
	server func() http.Handler // returns the SDK's handler, which is built on the first call
}

// NewRoute returns the route /mcp.
func NewRoute(node plug.Node) plug.Route {
	h := &route{node: node}
	h.server = sync.OnceValue(h.newServer)
	return h
}

func (h *route) newServer() http.Handler {
	calls := toolCalls{h.node.API(func(string) error { return errToolDraining }), h.node.Logger}
	server := mcptools.NewServer(waystationv1.NewWaystationClient(calls), version.String())
	server.AddReceivingMiddleware(h.superviseMCP)
	return sdk.NewStreamableHTTPHandler(func(*http.Request) *sdk.Server { return server }, &sdk.StreamableHTTPOptions{
		Stateless: true, JSONResponse: true, StreamKeepAlive: -1,
		DisableLocalhostProtection: true, // the node does this check instead, and allows a local proxy if it does not listen on loopback
	})
}

// BodyLimit implements plug.Route.
func (*route) BodyLimit() (bytes, copies int64) { return maxMCPBytes, mcpCopies }

// Serve implements plug.Route.
func (h *route) Serve(header http.Header, r *http.Request, body []byte, waits plug.Waits) (status int, answer []byte, err error) {
	if err := checkMCP(body); err != nil {
		return 0, nil, err
	}
	wanted, cancel := followCancellations(header, r, body, waits)
	defer cancel()
	inner := r.Clone(context.WithValue(r.Context(), httpContextKey{}, wanted))
	inner.Header.Set("Accept", "application/json, text/event-stream") // the SDK requires both types, although it answers in JSON
	inner.Body = io.NopCloser(bytes.NewReader(body))
	response := &bufferedResponse{header: http.Header{}}
	h.server().ServeHTTP(response, inner)
	if wanted.Err() != nil && r.Header.Get(sessionHeader) != "" && !bytes.HasPrefix(response.body.Bytes(), []byte("[")) {
		response = &bufferedResponse{status: http.StatusAccepted} // send no answer, because clients report the answer to a cancelled call as an error
	}
	if err := r.Context().Err(); err != nil { // the client has gone
		return 0, nil, err
	}
	maps.Copy(header, response.header)
	answer = response.body.Bytes()
	if response.status >= http.StatusBadRequest { // an error may quote a key from the request
		answer = []byte(apikey.Redact(string(answer)))
	}
	return cmp.Or(response.status, http.StatusOK), answer, nil
}

// checkMCP refuses a body if decoding or answering it would take much more memory than the body itself.
func checkMCP(body []byte) error {
	in := json.NewDecoder(bytes.NewReader(body))
	for tokens := 0; ; tokens++ {
		if _, err := in.Token(); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return &plug.BodyError{Message: "is not valid JSON: " + err.Error()}
		}
		if tokens == maxMCPTokens {
			return &plug.BodyError{Message: "has more than 4,096 names, values and brackets", TooLarge: true}
		}
	}
	var batch []struct{}
	if bytes.HasPrefix(bytes.TrimSpace(body), []byte("[")) && (json.Unmarshal(body, &batch) != nil || len(batch) > maxMCPBatch) {
		return &plug.BodyError{Message: "must be one message of JSON-RPC, or a batch of at most 16"}
	}
	return nil
}

// httpContextKey stores the HTTP request's context inside a tool's context, so that the tool can end when the client disconnects or cancels.
type httpContextKey struct{}

// superviseMCP cancels a tool when the client disconnects, and recovers from the tool's panics. net/http can do neither, because
// the MCP SDK runs tools in its own goroutines. The SDK itself cancels only for clients of protocol 2026-07-28. Without
// superviseMCP, a waiting tool could outlive an older client, and lease a packet that nobody receives.
func (h *route) superviseMCP(next sdk.MethodHandler) sdk.MethodHandler {
	return func(ctx context.Context, method string, request sdk.Request) (result sdk.Result, err error) {
		ctx, finish := h.node.TrackAnswer(ctx)
		defer func() {
			tool, _ := result.(*sdk.CallToolResult)
			finish(err == nil && (tool == nil || !tool.IsError))
		}()
		defer func() {
			if r := recover(); r != nil {
				h.node.Logger.Error("call panicked", slog.String("method", method), slog.Any("panic", r), slog.String("stack", string(debug.Stack())))
				err = errors.New("the node failed in this call; see its log")
			}
		}()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		ofRequest, _ := ctx.Value(httpContextKey{}).(context.Context)
		defer context.AfterFunc(ofRequest, cancel)()
		if ofRequest.Err() != nil { // cancel at once, because AfterFunc calls cancel asynchronously
			cancel()
		}
		return next(ctx, method, request)
	}
}

// toolCalls is the connection through which the MCP tools call the API.
type toolCalls struct {
	grpc.ClientConnInterface
	logger *slog.Logger
}

// errToolDraining is a plain error, because tools retry gRPC statuses, and such retries would delay the node's shutdown.
var errToolDraining = errors.New("this node is shutting down; another node answers, or this one after it restarts")

// Invoke implements grpc.ClientConnInterface.
func (c toolCalls) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, request, response, options...)
	if status.Code(err) == codes.Internal {
		c.logger.Error("call failed", slog.String("error", apikey.Redact(err.Error())))
	}
	return err
}

// Refuse responds to a refused request with a JSON-RPC error, because the SDKs' clients show the reason only in
// that format. The Go client also needs the request's id. The error's code is the HTTP status.
func (*route) Refuse(r *http.Request, e plug.Refusal) []byte {
	var request struct{ ID json.RawMessage }
	if r.Header.Get("Expect") == "" { // if the request has an Expect header, reading would make the client send its body
		_ = json.NewDecoder(io.LimitReader(r.Body, maxIDSearchBytes)).Decode(&request) // if decoding fails, the response's id is null
	}
	data := json.RawMessage(apijson.Options{}.Append(nil, e.Detail))
	body, _ := json.Marshal(map[string]any{ // cannot fail, because all parts are valid JSON
		"jsonrpc": "2.0", "id": request.ID,
		"error": map[string]any{"code": e.Status, "message": apikey.Redact(e.Message), "data": data},
	})
	return append(body, '\n')
}

// bufferedResponse is an http.ResponseWriter that keeps the response in memory.
type bufferedResponse struct {
	header http.Header
	status int // 0 until it is set
	body   bytes.Buffer
}

// Header implements http.ResponseWriter.
func (b *bufferedResponse) Header() http.Header { return b.header }

// WriteHeader implements http.ResponseWriter.
func (b *bufferedResponse) WriteHeader(status int) { b.status = cmp.Or(b.status, status) }

// Write implements http.ResponseWriter.
func (b *bufferedResponse) Write(p []byte) (int, error) { return b.body.Write(p) }
