package wire

// ErrorView is an Error: the refusal of a packet, settlement or renewal.
type ErrorView struct {
	// Field names the invalid part of the request. Expected is the producer sequence that the node expected, if Code
	// is GAP. Leader and LeaderHTTP are the gRPC and HTTP addresses of the partition's leader, if known.
	Code, Field, Message string
	RetryAfterMs         int64
	Expected             uint64
	Leader, LeaderHTTP   string
}

func (e *ErrorView) size() int {
	return sizeBytes(len(e.Code)) + sizeBytes(len(e.Field)) + sizeBytes(len(e.Message)) +
		sizeUint(uint64(e.RetryAfterMs)) + sizeUint(e.Expected) + sizeBytes(len(e.Leader)) + sizeBytes(len(e.LeaderHTTP))
}

func (e *ErrorView) append(b []byte) []byte {
	b = appendBytes(b, 1<<3|byte(bytes), e.Code)
	b = appendBytes(b, 2<<3|byte(bytes), e.Field)
	b = appendBytes(b, 3<<3|byte(bytes), e.Message)
	b = appendUint(b, 4<<3|byte(varint), uint64(e.RetryAfterMs))
	b = appendUint(b, 5<<3|byte(varint), e.Expected)
	b = appendBytes(b, 6<<3|byte(bytes), e.Leader)
	return appendBytes(b, 7<<3|byte(bytes), e.LeaderHTTP)
}

func (e *ErrorView) merge(message []byte) (ok bool) {
	s := scan(message)
	for s.next() {
		switch s.key {
		case 1<<3 | bytes:
			e.Code = codeString(s.bytes)
		case 2<<3 | bytes:
			e.Field = string(s.bytes)
		case 3<<3 | bytes:
			e.Message = string(s.bytes)
		case 4<<3 | varint:
			e.RetryAfterMs = int64(s.value)
		case 5<<3 | varint:
			e.Expected = s.value
		case 6<<3 | bytes:
			e.Leader = string(s.bytes)
		case 7<<3 | bytes:
			e.LeaderHTTP = string(s.bytes)
		}
	}
	return !s.malformed
}

// codeString avoids an allocation for the codes that arrive in thousands under load.
func codeString(b []byte) string {
	for _, code := range [...]string{"RESOURCE_EXHAUSTED", "GAP", "UNKNOWN", "UNAVAILABLE", "STALE_LEASE"} {
		if string(b) == code {
			return code
		}
	}
	return string(b)
}
