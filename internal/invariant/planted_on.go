//go:build planted

package invariant

var planted Bug

// Plant activates bug b in place of any other; "" deactivates it. It is not safe for concurrent
// use.
func Plant(b Bug) { planted = b }

// Broken reports whether b is planted.
func Broken(b Bug) bool { return planted == b }
