package host

// untouchedStep is the size of one allocation. It is small because Go zeroes a whole allocation if
// any part of it was used before.
const untouchedStep = 1 << 20

// AllocUntouched allocates n bytes, rounded up to whole MiB. They take address space but almost no
// memory until they are used.
func AllocUntouched(n int) (parts [][]byte) {
	for ; n > 0; n -= untouchedStep {
		parts = append(parts, make([]byte, untouchedStep))
	}
	return parts
}
