package wire

// NewFilterMark is a prefix for the `reason` of a dead-letter request. Add it if the request sets `error_group`, `error_text` or `letters`.
// Without the prefix, an older node would ignore these fields and act on too many dead letters. With it, that node refuses the request. An
// older node may also drop the fields when it forwards a request. So a newer node refuses the prefix if none of the fields is set.
const NewFilterMark = "+"
