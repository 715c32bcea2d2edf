package wire

// ResultView is one packet's PublishResult: a receipt if Code is empty, and otherwise an error.
type ResultView struct {
	// Repo and ID are the packet's repo_id and packet_id. Both must be UTF-8.
	Repo, ID []byte
	// Sequence is the packet's number in its repository.
	Sequence uint64
	// Duplicate and ContentDiffers are as in Receipt.
	Duplicate, ContentDiffers bool
	// For a duplicate, DeadGroup and DeadSequence locate the original if it is a dead letter. Withdrawn says why the original was removed.
	DeadGroup, Withdrawn string
	DeadSequence         uint64
	// Code, Field, Message, RetryAfterMs, Expected and Leader are as in Error.
	Code, Field, Message string
	// RetryAfterMs is milliseconds.
	RetryAfterMs int64
	// Expected is the position's sequence that the relay expects, with GAP.
	Expected uint64
	// Leader is the gRPC address of the partition's leader, if known. LeaderHTTP is its HTTP address.
	Leader, LeaderHTTP string
}

// AppendResult appends one element of PublishStreamResponse.results to b. Any sequence of them is a
// valid PublishStreamResponse.
func AppendResult(b []byte, index uint64, r *ResultView) []byte {
	const (
		resultsKey = 1<<3 | byte(bytes)
		indexKey   = 1<<3 | byte(varint)
		receiptKey = 2<<3 | byte(bytes)
		errorKey   = 3<<3 | byte(bytes)
	)
	if r.Code != "" {
		e := r.encodableError()
		n := e.size()
		b = appendLen(b, resultsKey, sizeUint(index)+sizeLen(n))
		b = appendUint(b, indexKey, index)
		return e.append(appendLen(b, errorKey, n))
	}
	n := r.sizeReceipt()
	b = appendLen(b, resultsKey, sizeUint(index)+sizeLen(n))
	b = appendUint(b, indexKey, index)
	return r.appendReceipt(appendLen(b, receiptKey, n))
}

func (r *ResultView) sizeReceipt() int {
	return sizeBytes(len(r.Repo)) + sizeBytes(len(r.ID)) + sizeUint(r.Sequence) +
		sizeBool(r.Duplicate) + sizeBool(r.ContentDiffers) + sizeBytes(len(r.DeadGroup)) + sizeUint(r.DeadSequence) +
		sizeBytes(len(r.Withdrawn))
}

func (r *ResultView) appendReceipt(b []byte) []byte {
	b = appendBytes(b, 1<<3|byte(bytes), r.Repo)
	b = appendBytes(b, 2<<3|byte(bytes), r.ID)
	b = appendUint(b, 3<<3|byte(varint), r.Sequence)
	b = appendBool(b, 4<<3|byte(varint), r.Duplicate)
	b = appendBool(b, 5<<3|byte(varint), r.ContentDiffers)
	b = appendBytes(b, 6<<3|byte(bytes), r.DeadGroup)
	b = appendUint(b, 7<<3|byte(varint), r.DeadSequence)
	return appendBytes(b, 8<<3|byte(bytes), r.Withdrawn)
}

// encodableError returns r's error with strings that are valid UTF-8.
func (r *ResultView) encodableError() ErrorView {
	return ErrorView{validUTF8(r.Code), validUTF8(r.Field), validUTF8(r.Message), r.RetryAfterMs, r.Expected, validUTF8(r.Leader), validUTF8(r.LeaderHTTP)}
}
