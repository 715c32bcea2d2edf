package provider

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

const awsStreamType = "application/vnd.amazon.eventstream"

// readAWS reads Amazon Bedrock's binary stream. A frame begins with three 4-byte fields: its length, the length
// of its headers, and a checksum. They are followed by the headers, a JSON payload and another checksum.
func (s *stream) readAWS(from io.Reader) *Failure {
	s.FromModel = true
	for {
		headers, payload, err := readAWSFrame(from)
		switch {
		case err != nil && s.ended, errors.Is(err, io.EOF) && !s.begun:
			return nil
		case err != nil:
			return &Failure{Err: fmt.Errorf("read answer: the stream ended before its last event: %w", err), fromProvider: true}
		case bytes.Contains(headers, []byte(":exception-type")), bytes.Contains(headers, []byte(":error-code")):
			return reportedError("the stream reported an error", payload)
		}
		var chunk struct{ Bytes []byte } // Bedrock wraps the model's own event in this object
		if json.Unmarshal(payload, &chunk) == nil && chunk.Bytes != nil {
			payload = chunk.Bytes
		}
		var v map[string]any
		_ = json.Unmarshal(payload, &v) // an event need not be JSON
		if s.inspect("", v) {
			return reportedError("the stream reported an error", payload)
		}
		// A stream that has a start event must also have a stop event. Some of Bedrock's services send neither.
		s.begun = s.begun || bytes.Contains(headers, []byte("messageStart")) || v["type"] == "message_start"
		s.ended = s.ended || bytes.Contains(headers, []byte("messageStop")) || v["type"] == "message_stop"
	}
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
