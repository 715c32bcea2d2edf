package check

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	monitoringv1 "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/yaml"
)

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func TestEachNodeIsScrapedOnceWithTheMonitorKey(t *testing.T) {
	r := render(t, production())
	monitor := one[*monitoringv1.ServiceMonitor](t, r)
	for _, s := range All[*corev1.Service](r) {
		equal(t, s.Name+" is scraped", selects(t, &monitor.Spec.Selector, s.Labels), s.Spec.PublishNotReadyAddresses)
	}
	e := monitor.Spec.Endpoints[0]
	equal(t, "honorLabels", e.HonorLabels, true)
	equal(t, "job", *e.RelabelConfigs[0].Replacement, "queue/waystation")
	equal(t, "key", e.Authorization.Credentials.Name+"/"+e.Authorization.Credentials.Key, "waystation-monitor/monitor.key")
	served := certificateFor(t, r, "tls-cert")
	equal(t, "CA", e.TLSConfig.CA.Secret.Name, served.Spec.SecretName)
	verifyHosts(t, served, *e.TLSConfig.ServerName)
}

func TestRulesAndDashboardsArriveUnchanged(t *testing.T) {
	r := render(t, Options{Values: "monitoring: {rules: {enabled: true, expectBackups: true}, dashboards: {enabled: true}}"})
	var rules monitoringv1.PrometheusRuleSpec
	if err := yaml.UnmarshalStrict(readFile(t, "../prometheus/alerts.yaml"), &rules); err != nil {
		t.Fatal(err)
	}
	installed := one[*monitoringv1.PrometheusRule](t, r).Spec
	for _, g := range installed.Groups {
		for _, rule := range g.Rules { // ignore the namespace labels here, because package alerts tests them
			equal(t, rule.Alert+" has a namespace", rule.Labels["namespace"] != "", true)
			delete(rule.Labels, "namespace")
			delete(rule.Labels, "waystation_namespace")
		}
	}
	equal(t, "rules", installed, rules)

	want := map[string]string{}
	paths, _ := filepath.Glob("../grafana/*.json") // the pattern is valid
	for _, path := range paths {
		want["waystation-"+filepath.Base(path)] = string(readFile(t, path))
	}
	equal(t, "dashboards", named[*corev1.ConfigMap](t, r, "waystation-dashboards").Data, want)
}

func TestMissingBackupsAlertOnlyWhereBackupsAreMade(t *testing.T) {
	const backups = "backup: {enabled: true, claimName: c, keySecretName: k}"
	for values, want := range map[string]bool{
		"":      false,
		backups: true,
		"monitoring: {rules: {expectBackups: true}}":                         true,
		backups + "\nmonitoring: {rules: {skip: [WaystationBackupMissing]}}": false,
	} {
		o := production()
		o.Values += "\n" + values
		r, alerts := render(t, o), map[string]bool{}
		for _, g := range one[*monitoringv1.PrometheusRule](t, r).Spec.Groups {
			for _, rule := range g.Rules {
				alerts[rule.Alert] = true
			}
		}
		equal(t, "alerts with "+values, []bool{alerts["WaystationBackupMissing"], alerts["WaystationBackupOld"]}, []bool{want, true})
		equal(t, "warning with "+values, strings.Contains(r.Notes, "makes no backups"), values == "")
	}
}
