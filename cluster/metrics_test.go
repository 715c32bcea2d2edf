package cluster

import (
	"reflect"
	"strings"
	"testing"
)

func TestHistogramsCoverTheUsualValues(t *testing.T) {
	withRig(t, func(r *engineRig) {
		usual := map[string][2]float64{"apply_seconds": {0.001, 60}, "log_sync_seconds": {0.0001, 5}, "log_batch_bytes": {1024, float64(r.cfg.BatchBytes)}}
		families, err := r.registry.Gather()
		r.must(err)
		r.equal("one metric for each field", len(families), reflect.TypeFor[metrics]().NumField())
		for _, f := range families {
			r.equal(f.GetName()+" has a description", f.GetHelp() != "", true)
			if buckets := f.GetMetric()[0].GetHistogram().GetBucket(); len(buckets) > 0 {
				span := usual[strings.TrimPrefix(f.GetName(), "waystation_cluster_")]
				r.equal(f.GetName(), all(buckets[0].GetUpperBound() <= span[0], buckets[len(buckets)-1].GetUpperBound() >= span[1]), all(true, true))
			}
		}
	})
}
