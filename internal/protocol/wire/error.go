package wire

import (
	"fmt"
	"strings"
)

// IDConflictField is the field of the refusal of a packet whose id belongs to a packet with another kind or content. The code is
// INVALID_ARGUMENT, because clients resend a packet after a code that they do not know.
const IDConflictField = "id_conflict"

// FieldError reports an invalid field of a request. The API returns it as INVALID_ARGUMENT.
type FieldError struct {
	// Field is the protobuf field name. Nested fields are joined with dots.
	Field string
	// Message describes the problem and the valid values.
	Message string
}

// Error returns "field: message".
func (e *FieldError) Error() string { return e.Field + ": " + e.Message }

func fieldErrorf(field, format string, args ...any) *FieldError {
	return &FieldError{Field: field, Message: fmt.Sprintf(format, args...)}
}

func notProtobuf(field string) *FieldError {
	return fieldErrorf(field, "is not a valid protobuf message")
}

// validUTF8 replaces invalid bytes in s. One invalid byte in an error's message would make the
// whole response undecodable.
func validUTF8(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }
