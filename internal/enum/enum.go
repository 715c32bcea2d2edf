// Package enum names, converts and compares the values of enumerations and other typed scalars.
package enum

import "fmt"

// Name returns names[v]. If v has no name, it returns the kind and the number, as in "kind(7)".
func Name[T ~uint8 | ~int](v T, kind string, names []string) string {
	if v >= 0 && int(v) < len(names) && names[v] != "" {
		return names[v]
	}
	return fmt.Sprintf("%s(%d)", kind, int(v))
}

// Bit returns 1 for true and 0 for false.
func Bit[T ~int | ~int32 | ~int64 | ~uint8 | ~uint64 | ~float64](b bool) T {
	if b {
		return 1
	}
	return 0
}

// CompareBool is like cmp.Compare for booleans. It orders false before true.
func CompareBool(a, b bool) int { return Bit[int](a) - Bit[int](b) }

// Convert converts each number in a list to another type. It returns nil for an empty list.
func Convert[To, From ~uint16 | ~uint32 | ~uint64](list []From) (out []To) {
	for _, n := range list {
		out = append(out, To(n))
	}
	return out
}
