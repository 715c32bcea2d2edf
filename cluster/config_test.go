package cluster

import "testing"

func TestConfigLimitsThatDependOnEachOther(t *testing.T) {
	withRig(t, func(r *engineRig) {
		c := r.cfg
		c.ElectionTicks, c.TotalLogBytes = c.HeartbeatTicks+1, c.GroupLogBytes
		r.must(c.Validate())
		c.ElectionTicks--
		c.TotalLogBytes--
		r.equal("both errors", c.Validate(), "engine configuration: election ticks must be more than heartbeat ticks\n"+
			"total log bytes must be at least a group's log bytes")
	})
}
