package alerts

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	monitoringv1 "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"

	"github.com/waystation/waystation/deploy/check"
)

// routingTest is a promtool test with metrics from two clusters. The first cluster is a Helm release in the Kubernetes
// namespace "staging". Two of its Waystation namespaces have a group "ci". The second cluster runs without the chart.
// The rules are installed in the Kubernetes namespace "queue".
const routingTest = `
rule_files: [rules.json]
tests:
  - interval: 1m
    input_series:
      - {series: 'waystation_lost_packets{job="staging/waystation", instance="n", namespace="staging"}', values: 1x10}
      - {series: 'waystation_lost_packets{job="servers", instance="n"}', values: 1x10}
      - {series: 'waystation_dead_letters_held{job="staging/waystation", namespace="shop", group="ci"}', values: 1x10}
      - {series: 'waystation_dead_letters_held{job="staging/waystation", namespace="default", group="ci"}', values: 2x10}
    promql_expr_test:
      - expr: group by (alertname, namespace, waystation_namespace) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="WaystationPacketsLost", namespace="staging"}', value: 1}
          - {labels: '{alertname="WaystationPacketsLost", namespace="queue"}', value: 1}
          - {labels: '{alertname="WaystationDeadLetters", namespace="%s", waystation_namespace="shop"}', value: 1}
          - {labels: '{alertname="WaystationDeadLetters", namespace="%s", waystation_namespace="default"}', value: 1}
`

// An AlertmanagerConfig receives an alert only if the alert's "namespace" label matches the config's Kubernetes namespace.
func TestAlertsHaveTheKubernetesNamespaceOfTheirCluster(t *testing.T) {
	slog.SetLogLoggerLevel(slog.LevelWarn) // Helm reports the chart's links at each rendering
	for keep, want := range map[bool][]any{false: {"staging", "staging"}, true: {"shop", "default"}} {
		r, err := check.Render(check.Options{Chart: "../../helm", Values: fmt.Sprintf("monitoring: {rules: {enabled: true, keepGroupNamespace: %t}}", keep)})
		if err != nil {
			t.Fatal(err)
		}
		rules, err := json.Marshal(check.All[*monitoringv1.PrometheusRule](r)[0].Spec)
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		for name, content := range map[string][]byte{"rules.json": rules, "test.yaml": fmt.Appendf(nil, routingTest, want...)} {
			if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", filepath.Join(dir, "test.yaml")).CombinedOutput(); err != nil {
			t.Errorf("keepGroupNamespace: %t: %v\n%s", keep, err, out)
		}
	}
}
