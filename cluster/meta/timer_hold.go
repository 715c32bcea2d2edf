package meta

import "slices"

// timerHoldName is the name of the access record that exists while no timer may fire. Rebootstrap adds it. Apply does not read it.
const timerHoldName = ClusterAccessPrefix + "setting timers-held"

// TimersHeld reports whether the timers of a restored or recovered cluster still wait for their release.
func (v *View) TimersHeld() bool { return v.Access.Named(timerHoldName) != nil }

// ReleaseTimers returns a command that ends that hold. It changes nothing if there is none.
func (v *View) ReleaseTimers() PutAccess {
	p := PutAccess{Name: timerHoldName}
	if r := v.Access.Named(timerHoldName); r != nil {
		p.ID, p.Version = r.ID, r.Version
	}
	return p
}

func (b *recordRewriter) holdTimers() {
	if !slices.ContainsFunc(b.out.Access, func(r *AccessRecord) bool { return r.Name == timerHoldName }) {
		b.put(accessRecord(&AccessRecord{Name: timerHoldName, ID: uint64(b.options.NowMs), Version: 1, Data: []byte{1}}))
	}
}
