package apply

import (
	"testing"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/testkit"
)

func TestLevelsMatchTheCluster(t *testing.T) {
	testkit.Equal(t, "levels", []int{levelStartTime, levelWorkerRate, levelManaged, levelKeys, command.LevelTenants, levelQueues, levelDeclared},
		[]int{meta.FeatureStartTime, meta.FeatureWorkerRate, meta.FeatureManaged, meta.FeatureKeys, meta.FeatureTenants, meta.FeatureQueues, meta.FeatureProgress})
}
