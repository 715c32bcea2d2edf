package provider

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

const (
	awsStreamType  = "application/vnd.amazon.eventstream"
	awsErrorHeader = "x-amzn-errortype" // names the error, which the body does not
)

// readAWS reads Amazon Bedrock's binary stream. A frame begins with three 4-byte fields: its length, the length
// of its headers, and a checksum. They are followed by the headers, a JSON payload and another checksum.
func (s *stream) readAWS(from io.Reader) *Failure {
	s.FromModel = true
	for {
		headers, payload, err := readAWSFrame(from)
		switch {
		case err != nil && s.succeeded(), errors.Is(err, io.EOF) && s.format == nil && s.begun: // Bedrock's agents send no last event
			return nil
		case err != nil:
			return &Failure{Err: fmt.Errorf("read answer: the stream ended before its last event: %w", err)}
		}
		if name := cmp.Or(awsHeader(headers, ":exception-type"), awsHeader(headers, ":error-code")); name != "" {
			s.unanswered = !s.produced
			return reportedError("the stream reported "+name, name, payload)
		}
		name := awsHeader(headers, ":event-type")
		var chunk struct{ Bytes []byte } // InvokeModel wraps the model's own event in this object
		if json.Unmarshal(payload, &chunk) == nil && chunk.Bytes != nil {
			payload = chunk.Bytes
		}
		var v document
		_ = json.Unmarshal(payload, &v) // an event need not be JSON
		if chunk.Bytes == nil {
			v = document{name: v}
		}
		failure, isError := s.add(name, v, payload)
		if s.begun = true; isError {
			s.unanswered = !s.produced
			return reportedError("the stream reported an error", "", payload)
		} else if failure != nil {
			return failure
		}
	}
}

// awsHeader returns the text of a frame's header, or "". A header has its name, the type 7 for a text, and the text's length in two bytes.
func awsHeader(headers []byte, name string) string {
	_, rest, _ := bytes.Cut(headers, []byte(name+"\x07"))
	if len(rest) < 2 {
		return ""
	}
	return string(bytes.ToValidUTF8(rest[2:min(len(rest), 2+int(binary.BigEndian.Uint16(rest)), 100)], nil))
}

func readAWSFrame(from io.Reader) (headers, payload []byte, err error) {
	var prelude [12]byte
	if _, err := io.ReadFull(from, prelude[:]); err != nil {
		return nil, nil, err
	}
	rest, split := int64(binary.BigEndian.Uint32(prelude[:]))-12, int64(binary.BigEndian.Uint32(prelude[4:]))
	if rest > maxEventBytes || rest < split+4 {
		return nil, nil, fmt.Errorf("a frame has the invalid length %d", rest+12)
	}
	frame := make([]byte, rest)
	if _, err := io.ReadFull(from, frame); err != nil {
		return nil, nil, io.ErrUnexpectedEOF
	}
	return frame[:split], frame[split : rest-4], nil
}
