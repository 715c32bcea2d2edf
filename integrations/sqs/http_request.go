package sqs

import (
	"cmp"
	"context"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/integrations/sqs/awswire"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/node/plug"
)

const (
	// bodyCopies is how often a message is in memory at once: in the body, decoded, and in a publish request.
	bodyCopies = 3
	// minBodyBytes admits the largest request that SQS allows: 1 MiB, with every byte escaped.
	minBodyBytes = 4 << 20
)

var errNoKey = awswire.Errorf(awswire.MissingAuthenticationToken, "This cluster requires a key. Sign the request with SigV4, with the pair that `key create --sqs` prints.")

// plausibleRegion matches the regions that may appear in an ARN.
var plausibleRegion = regexp.MustCompile(`^[a-z0-9-]{1,40}$`)

// httpRequest is one request of SQS, from its arrival to its answer. It implements plug.Call and plug.Signature.
type httpRequest struct {
	p         *Protocol
	r         *http.Request
	usesTLS   bool
	signature *awswire.Signature // nil if the request is not signed
	call      Call
	answer    any
}

// Begin implements plug.Protocol.
func (p *Protocol) Begin(r *http.Request, usesTLS bool) plug.Call {
	x := &httpRequest{p: p, r: r, usesTLS: usesTLS, signature: awswire.SignatureOf(r), call: Call{Request: &awswire.Request{}}}
	x.call.Endpoint, x.call.Path, x.call.Region, x.call.TraceHeader = x.endpointOf(calledHosts(r)[0]), r.URL.Path, "us-east-1", r.Header.Get("X-Amzn-Trace-Id")
	if x.signature != nil {
		if x.call.AccessKeyID = x.signature.AccessKeyID; plausibleRegion.MatchString(x.signature.Region) {
			x.call.Region = x.signature.Region
		}
	}
	return x
}

// calledHosts returns the hosts that the client may have used, the likeliest first. A proxy may have replaced Host, and may have left the
// port out of X-Forwarded-Host. The headers need no trust: a client can send any Host anyway, and a false value only spoils its own
// signature and queue URLs.
func calledHosts(r *http.Request) []string {
	forwarded, port := firstValue(r, "X-Forwarded-Host"), firstValue(r, "X-Forwarded-Port")
	if forwarded == "" || forwarded == r.Host {
		return []string{r.Host}
	}
	hosts := []string{forwarded, r.Host}
	if ownPort, sameName := strings.CutPrefix(r.Host, forwarded+":"); sameName && cmp.Or(port, ownPort) == ownPort {
		slices.Reverse(hosts)
	} else if port != "" {
		hosts = append(hosts, forwarded+":"+port)
	}
	return hosts
}

// firstValue returns what the first of several proxies has put into a header.
func firstValue(r *http.Request, header string) string {
	value, _, _ := strings.Cut(r.Header.Get(header), ",")
	return strings.TrimSpace(value)
}

func (x *httpRequest) endpointOf(host string) string {
	if x.usesTLS && x.r.Header.Get("X-Forwarded-Proto") != "http" {
		return "https://" + host
	}
	return "http://" + host
}

func (x *httpRequest) Terms() plug.Terms {
	t := plug.Terms{
		MaxBytes: maxBodyBytes, Copies: bodyCopies, NoKey: errNoKey,
		Insecure: func(err error) error { return awswire.Errorf(awswire.InvalidSecurity, "%v", err) },
	}
	t.Settles = settles(x.target())
	t.Call, t.Try = awswire.TryOf(x.r.Header)
	if x.signature != nil {
		t.Signature = x
	}
	return t
}

// settles reports whether an action ends or renews the leases of received messages.
func settles(action string) bool {
	action = strings.TrimSuffix(action, "Batch")
	return action == "DeleteMessage" || action == "ChangeMessageVisibility"
}

// maxBodyBytes limits the body. The largest packet fits if its escapes make it at most half as large again.
func maxBodyBytes(content int64) int64 { return max(content*3/2, minBodyBytes) }

func (x *httpRequest) AccessKeyID() string { return x.signature.AccessKeyID }

func (x *httpRequest) Check(now time.Time) error {
	if fault := x.signature.Check(x.r, now); fault != nil {
		return fault
	}
	return nil
}

// Verify verifies the signature for each host that the client may have called. Queue URLs get the host that matches.
func (x *httpRequest) Verify(body []byte, key string) error {
	var first *awswire.Error
	for _, host := range calledHosts(x.r) {
		fault := x.signature.Verify(x.r, host, body, key)
		if fault == nil {
			x.call.Endpoint = x.endpointOf(host)
			return nil
		}
		first = cmp.Or(first, fault)
	}
	return first
}

func (x *httpRequest) Perform(ctx context.Context, key *plug.Key, body []byte) error {
	request, err := awswire.Parse(x.r, body)
	if err != nil {
		return err
	}
	if x.call.Request = request; request.Action == "" {
		return awswire.Errorf(awswire.MissingAction, "A request of SQS needs the header X-Amz-Target, or the parameter Action. Waystation's own routes begin with /v1/: see docs/http.md.")
	}
	if key != nil {
		// The access key id is withheld, because it must never be stored: together with a backup, it reveals the key.
		x.call.AccessKeyID, x.call.Sender, x.call.Namespace = "", key.Name, key.Namespace
	}
	if settles(request.Action) {
		ctx = plug.AsSettlement(ctx)
	}
	x.p.used.Store(true)
	x.answer, err = x.p.Service().Do(ctx, &x.call)
	return err
}

// Answer writes every error in the client's protocol.
func (x *httpRequest) Answer(header http.Header, err error) (status int, body []byte) {
	protocol := awswire.ProtocolOf(x.r.Header)
	requestID := protocol.BeginAnswer(header)
	if err != nil {
		e := cmp.Or(x.otherService(), x.p.errorOf(err))
		if e.Code != awswire.ServiceUnavailable || !x.endsEmpty() {
			e = awswire.Errorf(e.Code, "%.2000s", apikey.Redact(e.Message)) // an error may quote the request
			x.p.count(x.call.Request.Action, e.Code)
			return e.Status(), e.Answer(protocol, header, requestID)
		}
	}
	x.p.count(x.call.Request.Action, "ok")
	return http.StatusOK, x.call.Request.AppendAnswer(make([]byte, 0, 2<<10), x.answer, requestID)
}

// otherService returns the error for a failed request that was meant for another service of AWS, or else nil. A program sends such
// requests here if it has one endpoint for all services. Without keys, an action of SQS may be signed for any service but SNS.
func (x *httpRequest) otherService() *awswire.Error {
	s := x.signature
	if s == nil || s.Service == "" || s.Service == "sqs" || s.Service != "sns" && slices.Contains(knownActions, x.call.Request.Action) {
		return nil
	}
	return awswire.Errorf(awswire.InvalidAction, "%.40s is not offered: of the services of AWS, Waystation has only SQS. "+
		"Send to each queue directly, or set AWS_ENDPOINT_URL_SQS instead of AWS_ENDPOINT_URL, so that other services reach AWS.", strings.ToUpper(s.Service))
}

// endsEmpty gives a receive an empty answer if its node is restarting, and reports whether it has done so. Some clients, such as
// kombu 5.7.0, stop for good after a 503. The server still knows that the receive has failed, and takes its leases back.
func (x *httpRequest) endsEmpty() bool {
	unread := x.call.Request.Action == "" && x.target() == "ReceiveMessage" // a starting node reads no body
	if !x.p.node.Restarting() || !unread && x.call.Request.Action != "ReceiveMessage" {
		return false
	}
	if unread {
		x.call.Request = awswire.NewJSON(x.target(), nil)
	}
	x.answer = &receiveAnswer{}
	return true
}

// target returns the action in the request's header. The older Query protocol has the action in its body.
func (x *httpRequest) target() string {
	return strings.TrimPrefix(x.r.Header.Get("X-Amz-Target"), "AmazonSQS.")
}
