package cluster

import "github.com/waystation/waystation/storage/space"

// RoomFor returns a Config.Room that limits one operation.
func RoomFor(limited space.Op, bytes func() int64) func(space.Op) int64 {
	return func(op space.Op) int64 {
		if op == limited {
			return bytes()
		}
		return space.Unlimited
	}
}

// FullWhile returns a Config.Room that stops commits while full returns true.
func FullWhile(full func() bool) func(space.Op) int64 {
	return RoomFor(space.Commit, func() int64 { return map[bool]int64{true: -1}[full()] })
}

// AboveReserve returns a Config.Room for a disk with that many bytes above a large reserve.
func AboveReserve(bytes func() int64) func(space.Op) int64 {
	const reserve = 1 << 40
	return func(op space.Op) int64 { return space.Room(op, reserve+bytes(), reserve) }
}
