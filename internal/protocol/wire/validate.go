package wire

// MaxDurationMs is the longest time to live or delay: ten years of 365 days.
const MaxDurationMs = 10 * 365 * 24 * 3600 * 1000

// These limit a packet's id_window.
const (
	MinIDWindowMs = 1000
	MaxIDWindowMs = 7 * 24 * 3600 * 1000
)

// IsIDWindow reports whether a packet's id_window is within its limits.
func IsIDWindow(ms int64) bool { return MinIDWindowMs <= ms && ms <= MaxIDWindowMs }

// maxTimestampMs is the last millisecond of the year 9999, the latest Timestamp that JSON can
// represent.
const maxTimestampMs = 253402300799999

// Validate checks a parsed packet against l. It returns Bad, or a *FieldError for the first invalid
// field. On success it sets CRC to the content's checksum, even if the sender gave none, so callers
// need not compute it again.
func (p *Packet) Validate(l *Limits) error {
	if err := p.validate(l); err != nil {
		return err
	}
	return nil
}

func (p *Packet) validate(l *Limits) *FieldError {
	if p.Bad != nil {
		return p.Bad
	}
	if err := p.validateLengths(l); err != nil {
		return err
	}
	if err := p.validatePosition(l); err != nil {
		return err
	}
	if err := p.validateTimes(); err != nil {
		return err
	}
	if p.HasTimer {
		if err := p.validateTimer(); err != nil {
			return err
		}
	}
	switch {
	case p.Priority >= Priorities:
		return fieldErrorf("priority", "is unknown: NORMAL (0), HIGH (1) and LOW (2) are known")
	case p.Encoding >= Encodings:
		return fieldErrorf("content_encoding", "is unknown: IDENTITY (0), GZIP (1) and ZSTD (2) are known")
	}
	return p.validateCRC()
}

func tooLong(field string, has, limit int) *FieldError {
	return fieldErrorf(field, "has %d bytes, at most %d are allowed", has, limit)
}

func (p *Packet) validatePosition(l *Limits) *FieldError {
	switch {
	case !p.HasPosition:
		return nil
	case len(p.Producer) == 0:
		return fieldErrorf("position.producer", "is empty: give the producer's name, in 1 to %d bytes of UTF-8", l.Producer)
	case len(p.Producer) > l.Producer:
		return tooLong("position.producer", len(p.Producer), l.Producer)
	case p.Epoch == 0:
		return fieldErrorf("position.epoch", "is 0: epochs count from 1")
	case p.Sequence == 0:
		return fieldErrorf("position.sequence", "is 0: sequences count from 1 per repository and epoch")
	}
	return nil
}

func (p *Packet) validateTimes() *FieldError {
	if err := validateDuration("time_to_live", p.TTLMs); err != nil {
		return err
	}
	if err := validateDuration("deliver_after", p.DeliverAfterMs); err != nil {
		return err
	}
	switch {
	case p.TTLMs > 0 && p.DeliverAfterMs >= p.TTLMs:
		return fieldErrorf("deliver_after", "is %d ms, not shorter than time_to_live of %d ms: the packet could never be delivered",
			p.DeliverAfterMs, p.TTLMs)
	case p.IDWindowMs != 0 && !IsIDWindow(p.IDWindowMs):
		return fieldErrorf("id_window", "must be from 1 second to 7 days")
	case p.IDWindowMs != 0 && len(p.ID) == 0 && !p.IDByContent:
		return fieldErrorf("id_window", "needs an id: give packet_id or id_by_content")
	case p.CreatedAtMs == malformedTime:
		return fieldErrorf("created_at", "has nanos outside 0 to 999,999,999")
	case p.CreatedAtMs < 0 || p.CreatedAtMs > maxTimestampMs:
		return fieldErrorf("created_at", "is outside the years 1970 to 9999")
	}
	return nil
}

func validateDuration(field string, ms int64) *FieldError {
	switch {
	case ms == malformedTime:
		return fieldErrorf(field, "has nanos outside -999,999,999 to 999,999,999, or with a different sign than its seconds")
	case ms < 0:
		return fieldErrorf(field, "is negative: leave it out, or give a positive time")
	case ms > MaxDurationMs:
		return fieldErrorf(field, "is longer than ten years")
	}
	return nil
}

func (p *Packet) validateCRC() *FieldError {
	crc := ContentCRC(p.Content)
	if p.HasCRC && p.CRC != crc {
		return fieldErrorf("content_crc32c", "is 0x%08x, the content's is 0x%08x: it was damaged on its way, or the CRC is not CRC-32C; send it again",
			p.CRC, crc)
	}
	p.CRC = crc
	return nil
}
