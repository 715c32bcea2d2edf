package check

import (
	"reflect"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime"
)

func TestWrongValuesAreRefusedWithTheRemedy(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"replica: 3": "'replica' not allowed",
		"monitoring: {rules: {enabled: true, skip: [Backup]}}": "there is no alert Backup",
		"replicas: 0":                                     "/replicas",
		"tls: {source: vault}":                            "'cert-manager', 'files'",
		"storage: {size: 20GB}":                           "/storage/size",
		"settings: {--retention: 1d}":                     "--retention",
		"fullnameOverride: My.Queue":                      "set fullnameOverride",
		"replicas: 2":                                     "set it to 1 or 3",
		"settings: {retension: 1d}":                       "did you mean retention",
		"settings: {partition: 12}":                       "did you mean partitions?",
		"settings: {colour: red}":                         "docs/reference/commands.md lists them",
		"settings: {memory-limit: 1.5GB}":                 "such as 64KiB",
		"settings: {tls-min-version: 1.1}":                "want 1.2 or 1.3",
		"settings: {zone: 1.10}":                          "/settings/zone", // YAML reads it as 1.1
		"image: {tag: 1.10}":                              "/image/tag",
		"image: {tag: 0123456}":                           "put it in quotes",
		"extraEnv: [{name: A, value: 1.10}]":              "/extraEnv/0/value",
		"backup: {resources: {limit: {memory: 1Gi}}}":     "'limit' not allowed",
		"service: {annotation: {a: b}}":                   "'annotation' not allowed",
		"extraVolumes: [{name: data, emptyDir: {}}]":      "choose another name",
		"recover: {node: waystation-3}":                   "want one of waystation-0, waystation-1, waystation-2",
		"recover: {node: waystation-0, acceptLoss: true}": "Remove them once the recovery is done",
		"{stopped: true, recover: {acceptLoss: true}}":    "need recover.node",
		"{stopped: true, recover: {node: waystation-0, with: [waystation-0]}}": "named twice",
		"replicas: 10":                                               "install with 9 or fewer",
		"bootstrapExpect: 5":                                         "set bootstrapExpect to 0",
		"bootstrapExpect: 1":                                         "fits only a single node",
		"external: {enabled: true}":                                  "--set external.host=",
		"external: {host: 'a.b:7400'}":                               "without scheme and port",
		"external: {httpPort: 7400}":                                 "a port each",
		"resources: {limits: null}":                                  "resources.limits.memory is missing",
		"settings: {stop-wait: 1m}":                                  "use the value shutdown instead",
		"settings: {advertise: a}":                                   "the chart sets this flag: remove it",
		"tls: {secretName: a, peerSecretName: a}":                    "name two secrets",
		"{insecure: true, external: {enabled: true, host: a}}":       "turn one of them off",
		"external: {type: NodePort, sourceRanges: [10.0.0.0/8]}":     "need external.type LoadBalancer",
		"tls: {source: files, certManager: {issuerRef: {name: ca}}}": "has no effect with tls.source files",
	} {
		wantRefusal(t, Options{Values: values}, want)
	}
}

func TestUnquotedValuesMeanTheirText(t *testing.T) {
	t.Parallel()
	const (
		texts = `{a: <true>, b: <false>, c: <0>, d: <7401>, e: <123456789012>}`
		env   = `extraEnv: [{name: A, value: <20000000>}, {name: B, value: <false>}, {name: C}, {name: D, value: null}]`
		pod   = `podLabels: ` + texts + `, podAnnotations: ` + texts + `, ` + env
	)
	for _, values := range []string{
		`settings: {tls-min-version: <1.3>}`,
		`settings: {tls-min-version: <1.2>, zone: <1>, backlog-packets: <20000000>, console: <false>}`,
		`{settings: {cluster-name: <20270101>}, restore: {enabled: true, claimName: c}}`,
		`{commonLabels: {b: <true>, c: <1>, f: <2>}, ` + pod + `, updateCheck: {` + pod + `}}`,
		`backup: {enabled: true, claimName: c, serviceAccount: {annotations: ` + texts + `}, ` + pod + `}`,
		`{service: {annotations: ` + texts + `}, nodesService: {annotations: ` + texts + `}, serviceAccount: {annotations: ` + texts + `}}`,
		`external: {enabled: true, host: a, annotations: ` + texts + `}`,
		`placement: {nodeSelector: ` + texts + `, tolerations: [{key: a, value: <true>, tolerationSeconds: 5}], preferredZones: [<0>, <1>]}`,
		`{commonLabels: {b: <true>}, monitoring: {serviceMonitor: {enabled: true, labels: ` + texts + `}, rules: {enabled: true, labels: ` + texts + `}}}`,
		`monitoring: {dashboards: {enabled: true, labels: {grafana_dashboard: <1>}, annotations: ` + texts + `}}`,
	} {
		with := func(quote string) (*Release, error) {
			return Render(Options{Upgrade: true, Values: strings.NewReplacer("<", quote, ">", quote).Replace(values)})
		}
		want, quotedErr := with(`"`)
		if got, err := with(""); err != nil || quotedErr != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s renders differently without quotes: %v, %v", values, err, quotedErr)
		}
	}
}

func TestProductionCreatesNoRiskAndKeepsARunningRelease(t *testing.T) {
	t.Parallel()
	for values, c := range map[string]struct {
		risk   string
		object runtime.Object
	}{
		"external: {host: a}": {"external.sourceRanges is empty", present("Service", "waystation-external")},
		"{external: {enabled: false}, backup: {enabled: true, claimName: c}}": {"backup.keySecretName is empty", present("CronJob", "waystation-backup")},
	} {
		o := Options{Files: production().Files, Values: values}
		wantRefusal(t, o, c.risk)
		o.Upgrade, o.Present = true, []runtime.Object{present("StatefulSet", "waystation")}
		wantRefusal(t, o, c.risk)
		o.Present = append(o.Present, c.object)
		equal(t, "warns of "+c.risk, strings.Contains(render(t, o).Notes, "WARNING: "+c.risk), true)
	}
	render(t, Options{Files: production().Files, Values: "external: {host: a, sourceRanges: [0.0.0.0/0]}"})
	render(t, Options{Values: "{external: {enabled: true, host: a}, backup: {enabled: true, claimName: c}}"})
}

func TestNoFlagOfTheChartCanBeSetTwice(t *testing.T) {
	t.Parallel()
	var flags []string
	for _, arg := range render(t, Options{Values: "settings: {log-format: null}"}).Node(0, "").Args {
		flag, _, _ := strings.Cut(strings.TrimPrefix(arg, "--"), "=")
		flags = append(flags, flag)
	}
	_, err := Render(Options{Values: "settings: {" + strings.Join(flags, ": x, ") + ": x}"})
	for _, flag := range flags {
		if err == nil || !strings.Contains(err.Error(), "settings."+flag+":") {
			t.Errorf("settings.%s is accepted", flag)
		}
	}
}

func TestDecodingIsStrict(t *testing.T) {
	for _, text := range []string{
		"{apiVersion: v1, kind: Service, spec: {publishNotReadyAdresses: true}}",
		"{apiVersion: v1, kind: Service, spec: {clusterIp: None}}",
		"{apiVersion: v1, kind: Service, spec: {type: NodePort, type: ClusterIP}}",
		"{apiVersion: v1, kind: Service, metadata: {labels: {a: 1}}}",
		"{apiVersion: policy/v2, kind: PodDisruptionBudget}",
	} {
		if _, err := Decode("# A comment.\n" + text); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
	if _, err := Decode("# A comment.\n{apiVersion: v1, kind: Service}"); err != nil {
		t.Error(err)
	}
}
