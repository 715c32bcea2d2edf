// Package awswire reads the requests of SQS and writes its answers, in AWS JSON 1.0 and in the older Query protocol.
package awswire

// Protocol is the form of a request and of its answer.
type Protocol uint8

// The protocols.
const (
	JSON  Protocol = iota // AWS JSON 1.0
	Query                 // a form, answered in XML
)

// Request is a request whose parameters are not decoded yet.
type Request struct {
	Action   string
	Protocol Protocol
}

// NewJSON returns the request with a body in JSON. It keeps the body.
func NewJSON(action string, body []byte) *Request { return &Request{Action: action} }

// ParseQuery returns the request of the Query protocol whose parameters are in the forms, such as a URL's query and a body.
func ParseQuery(forms ...[]byte) (*Request, error) { return &Request{Protocol: Query}, nil }

// Decode fills the struct that into points to. Unknown parameters are ignored. The error is an *Error. Decode may be called
// more than once, and the result shares no memory with the request's body.
//
// A field's name is its name in JSON. Letter case is ignored in requests. Where Go spells a name otherwise, as with QueueURL,
// the tag `json:"QueueUrl"` gives the name; a final ID, URL or ARN becomes Id, Url or Arn without a tag.
func (r *Request) Decode(into any) error { return nil }

// AppendAnswer appends the answer to the request. The answer is a pointer to a struct, or nil.
func (r *Request) AppendAnswer(dst []byte, answer any, requestID string) []byte { return dst }
