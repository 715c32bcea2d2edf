package meta

import (
	"encoding/binary"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Usage says how full one of meta's tables is, in a namespace or in the whole cluster.
type Usage struct {
	Table      string // groups, keys, key_bytes, label_bytes, namespaces, nodes, producers, schedules or schedule_bytes
	Cluster    bool
	Namespace  namespace.ID
	Used, Most uint64
}

// Usage returns the use of the limits at which commands fail with ErrTooMany. It may omit a limit that is less than half used.
// It does not count the access records whose ids are reported as free.
func (s *Store) Usage(free func(accessID uint64) bool) (list []Usage) {
	v := s.View()
	type place struct {
		table string
		id    namespace.ID
	}
	own, all := map[place]int{}, map[string]int{}
	for i := range v.Groups {
		id, n := namespace.Of(v.Groups[i].Name), labelBytes(v.Groups[i].Labels, labelOverhead)
		own[place{"groups", id}]++
		own[place{"label_bytes", id}] += n
		all["label_bytes"] += n
	}
	for _, x := range v.Schedules.List {
		id, n := namespace.Of(x.Name), len(x.Definition)+scheduleOverhead
		own[place{"schedules", id}]++
		own[place{"schedule_bytes", id}] += n
		all["schedule_bytes"] += n
	}
	for _, x := range v.Access.List {
		id, plain := namespace.Split(x.Name)
		if plain == LimitsAccessName || free(x.ID) {
			continue
		}
		if all["key_bytes"] += len(x.Data) + accessOverhead; isClusterAccess(x.Name) {
			all["keys"]++
			continue
		}
		own[place{"keys", id}]++
		own[place{"key_bytes", id}] += len(x.Data)
	}
	if v.Cluster.Producers >= MaxProducerShare/2 { // a failed read leaves out only these counts
		_ = s.state.Scan(tablePrefix(tableProducerCount), tablePrefix(tableProducerCount+1), func(key, value []byte) bool {
			if len(value) == 5 {
				own[place{"producers", namespace.ID(binary.BigEndian.Uint32(key[len(key)-4:]))}] = int(binary.BigEndian.Uint32(value[1:]))
			}
			return true
		})
	}
	for at, used := range own {
		if most := v.namespaceLimit(at.table, at.id); most > 0 && 2*uint64(used) >= most {
			list = append(list, Usage{Table: at.table, Namespace: at.id, Used: uint64(used), Most: most})
		}
	}
	all["groups"], all["namespaces"], all["nodes"], all["producers"] = len(v.Groups), len(v.Namespaces), len(v.Members()), int(v.Cluster.Producers)
	for table, most := range map[string]uint64{
		"groups": MaxClusterGroups, "keys": MaxAccessRecords, "key_bytes": MaxAllAccessBytes, "label_bytes": maxClusterLabelBytes,
		"namespaces": MaxNamespaces, "nodes": MaxNodes, "producers": MaxProducers, "schedule_bytes": MaxAllScheduleBytes,
	} {
		list = append(list, Usage{Table: table, Cluster: true, Used: uint64(all[table]), Most: most})
	}
	return list
}

// namespaceLimit returns how much of a table one namespace may use, or 0 if only the cluster's limit applies.
func (v *View) namespaceLimit(table string, id namespace.ID) uint64 {
	switch {
	case table == "groups":
		most := uint64(MaxQueueGroups)
		var limits waystationv1.Limits
		if r := v.Access.Named(id.Qualify(LimitsAccessName)); r != nil && proto.Unmarshal(r.Data, &limits) == nil && limits.GetGroups() != 0 {
			return min(most, limits.GetGroups())
		}
		return most
	case table == "keys":
		return MaxAccessRecords
	case table == "key_bytes":
		return MaxAccessBytes
	case table == "label_bytes":
		return maxNamespaceLabelBytes
	case table == "schedules":
		return MaxSchedules
	case table == "schedule_bytes" && v.hasShare(id):
		return MaxScheduleShareBytes
	case table == "producers" && v.hasShare(id):
		return MaxProducerShare
	}
	return 0
}
