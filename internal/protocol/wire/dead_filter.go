package wire

// NewFilterMark must be put before the `reason` of a dead-letter request that sets `error_group`, `error_text` or `letters`.
// This prefix makes an older node refuse the request, instead of ignoring these fields and acting on too many dead letters. A
// newer node refuses the prefix if none of these fields is set, because an older node may have dropped them while forwarding.
const NewFilterMark = "+"
