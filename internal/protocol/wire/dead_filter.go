package wire

// NewFilterMark is a prefix for the `reason` of a dead-letter request that sets `error_group`, `error_text` or `letters`. An older
// node would ignore these fields and act on too many dead letters; the prefix makes it refuse the request instead. A newer node
// refuses a request that has the prefix but none of the fields, because an older node may have dropped the fields while forwarding.
const NewFilterMark = "+"
