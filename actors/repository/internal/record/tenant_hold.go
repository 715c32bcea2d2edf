package record

// TenantHold stops one tenant's deliveries in a group until UntilMs. Afterwards the tenant has one lease at a time, until a packet
// is finished. Each partition has a copy in the tenant's Tally. The zero value means that the tenant was never held.
type TenantHold struct {
	AtMs    int64 // the log time at which the hold last began or ended; it orders the copies
	UntilMs int64 // 0 if the hold has ended
}

// tenantTrialMs is how long a hold waits for a finished packet. A tenant without work must not keep its record for ever.
const tenantTrialMs = 10 * Minute

// Lasts reports whether the tenant is held, or has finished no packet since.
func (h TenantHold) Lasts(nowMs int64) bool { return h.UntilMs != 0 && nowMs < h.UntilMs+tenantTrialMs }

// Merge combines two copies. The later one decides whether there is a hold, but a later hold does not shorten an earlier one.
func (h *TenantHold) Merge(other TenantHold) {
	switch {
	case h.UntilMs != 0 && other.UntilMs != 0:
		*h = TenantHold{max(h.AtMs, other.AtMs), max(h.UntilMs, other.UntilMs)}
	case other.AtMs > h.AtMs:
		*h = other
	}
}

// Restraint is what stops a tenant apart from its limits.
type Restraint struct {
	Hold   TenantHold
	Paused bool // by an operator
}

// Applies reports whether the tenant is stopped, or is restricted to one lease.
func (x *Restraint) Applies(nowMs int64) bool { return x.Paused || x.Hold.Lasts(nowMs) }

// Stops reports whether the tenant gets no packet.
func (x *Restraint) Stops(nowMs int64) bool { return x.Paused || nowMs < x.Hold.UntilMs }

// Narrow returns the tenant's limits, with room for only the trial packets while a hold lasts.
func (x *Restraint) Narrow(limits LimitSet, nowMs int64) LimitSet {
	slots, trials := &limits[ResourceSlots].Most, 1+LateTrials(x.Hold.UntilMs, nowMs)
	if x.Hold.Lasts(nowMs) && (*slots == 0 || *slots > trials) {
		*slots = trials
	}
	return limits
}
