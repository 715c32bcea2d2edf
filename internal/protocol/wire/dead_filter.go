package wire

// NewFilterMark is a prefix for the reason in a dead-letter request that uses error_group, error_text or letters. It
// makes an older node refuse the request, instead of ignoring these fields and acting on too many dead letters. A newer
// node refuses the prefix if none of these fields is set, because an older node may have dropped them while forwarding.
const NewFilterMark = "+"
