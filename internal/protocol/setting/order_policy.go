package setting

// MayBlock reports whether a dead letter can block its repository under the order policy with this name.
func MayBlock(policy string) bool { return policy == "block" || policy == "block-unless-rejected" }
