package wire

// NewFilterMark is the prefix that the commands and the nodes of 0.6.0 put before the `reason` of a dead-letter request with `error_group`,
// `error_text` or `letters`.
const NewFilterMark = "+"
