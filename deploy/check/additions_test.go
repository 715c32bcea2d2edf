package check

import (
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	podAdditions = `podLabels: {own: pod}, podAnnotations: {a: b}, extraEnv: [{name: GOGC, value: "200"}],
  extraVolumes: [{name: extra, emptyDir: {}}], extraVolumeMounts: [{name: extra, mountPath: /extra}],
  sidecars: [{name: helper, image: helper, resources: {limits: {memory: 1Mi}},
    securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}}]`
	// withAdditions are chart values that add custom settings, such as labels, to every kind of pod and Service.
	withAdditions = `{commonLabels: {team: queue, own: common, app.kubernetes.io/name: other}, ` + podAdditions + `,
  updateCheck: {` + podAdditions + `}, restore: {enabled: true, claimName: old},
  backup: {enabled: true, claimName: new, serviceAccount: {create: true}, ` + podAdditions + `},
  service: {annotations: {for: waystation}}, nodesService: {annotations: {for: waystation-nodes}},
  external: {enabled: true, host: a, annotations: {for: waystation-external}},
  monitoring: {serviceMonitor: {enabled: true}, rules: {enabled: true}, dashboards: {enabled: true}}}`
)

func TestAdditionsReachEveryPod(t *testing.T) {
	for _, values := range []string{withAdditions, strings.Replace(withAdditions, "external: {enabled: true,", "insecure: true, external: {", 1)} {
		pods := podTemplates(render(t, Options{Values: values, Upgrade: true}))
		equal(t, "number of pods", len(pods), 3)
		for owner, pod := range pods {
			equal(t, "metadata of "+owner, []string{pod.Labels["team"], pod.Labels["own"], pod.Annotations["a"]}, []string{"queue", "pod", "b"})
			equal(t, "last volume of "+owner, pod.Spec.Volumes[len(pod.Spec.Volumes)-1].Name, "extra")
			sidecar := pod.Spec.InitContainers[0] // the sidecar must start first, because the restore container may need it
			equal(t, "sidecar of "+owner, []any{sidecar.Name, *sidecar.RestartPolicy}, []any{"helper", corev1.ContainerRestartPolicyAlways})
			for _, c := range slices.Concat(pod.Spec.InitContainers[1:], pod.Spec.Containers) {
				equal(t, "additions of "+c.Name, []string{c.Env[len(c.Env)-1].Name, c.VolumeMounts[len(c.VolumeMounts)-1].MountPath}, []string{"GOGC", "/extra"})
			}
		}
	}
}

func TestSidecarThatWouldNeverEndIsRefused(t *testing.T) {
	wantRefusal(t, Options{Values: withAdditions, Kubernetes: "1.28.9-eks-1"}, "need Kubernetes 1.29")
	render(t, Options{Values: withAdditions, Kubernetes: "1.29.0-eks-1"})
}

func TestCommonLabelsReachEveryObjectAndNothingImmutable(t *testing.T) {
	r := render(t, Options{Values: withAdditions, Upgrade: true})
	for _, o := range r.Objects {
		m := o.(metav1.Object)
		equal(t, "labels of "+m.GetName(), []string{m.GetLabels()["team"], m.GetLabels()["app.kubernetes.io/name"]}, []string{"queue", "waystation"})
	}
	set := one[*appsv1.StatefulSet](t, r).Spec
	equal(t, "selector", metav1.FormatLabelSelector(set.Selector), "app.kubernetes.io/component=node,app.kubernetes.io/instance=waystation,app.kubernetes.io/name=waystation")
	equal(t, "metadata of the claims", set.VolumeClaimTemplates[0].ObjectMeta, metav1.ObjectMeta{Name: "data"})
}

func TestTracingReachesTheNodes(t *testing.T) {
	variables := func(values string) (list []string) {
		for _, v := range one[*appsv1.StatefulSet](t, render(t, Options{Values: values})).Spec.Template.Spec.Containers[0].Env {
			if v.Name == "OTEL_EXPORTER_OTLP_HEADERS" {
				v.Value = v.ValueFrom.SecretKeyRef.Name + "/" + v.ValueFrom.SecretKeyRef.Key
			}
			if strings.Contains(v.Name, "OTLP") || strings.Contains(v.Name, "OTEL") {
				list = append(list, v.Value)
			}
		}
		return list
	}
	equal(t, "by default", len(variables("{}")), 0)
	equal(t, "with an endpoint", variables("monitoring: {tracing: {endpoint: 'http://c:4317', protocol: grpc, sampleRatio: 0, headersSecretName: s}}"),
		[]string{"http://c:4317", "grpc", "parentbased_traceidratio", "0", "s/headers"})
	wantRefusal(t, Options{Values: "monitoring: {tracing: {endpoint: 'c:4317'}}"}, "endpoint")
}

func TestEachServiceHasItsAnnotations(t *testing.T) {
	for _, s := range All[*corev1.Service](render(t, Options{Values: withAdditions})) {
		equal(t, "annotation", s.Annotations["for"], s.Name)
	}
}
