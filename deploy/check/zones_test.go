package check

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
)

func TestAJobSetsThePreferredZones(t *testing.T) {
	nodes, names := one[*appsv1.StatefulSet](t, render(t, Options{})), map[string]bool{}
	for zones, want := range map[string][]string{"[a, '1']": {"a", "1"}, "['1', a]": {"1", "a"}, "[]": {"--none"}} {
		r := render(t, Options{Values: "placement: {preferredZones: " + zones + "}"})
		job := one[*batchv1.Job](t, r)
		equal(t, "arguments", job.Spec.Template.Spec.Containers[0].Args, append([]string{"zones", "prefer"}, want...))
		equal(t, "a hook would block the installation", job.Annotations["helm.sh/hook"], "")
		equal(t, "no node restarts", one[*appsv1.StatefulSet](t, r).Spec.Template, nodes.Spec.Template)
		names[job.Name] = true
	}
	names[one[*batchv1.Job](t, render(t, Options{Values: "{placement: {preferredZones: []}, image: {tag: next}}"})).Name] = true
	equal(t, "each change of the pod makes a new Job", len(names), 4)
}

func TestPreferredZonesAreLeftAloneOrRefused(t *testing.T) {
	for _, values := range []string{"", "{stopped: true, placement: {preferredZones: [a]}}"} {
		equal(t, "Jobs: "+values, len(All[*batchv1.Job](render(t, Options{Values: values}))), 0)
	}
	for _, zones := range []string{"a", "[a, a]", "['a,b']", "[--none]", "['$(HOME)']"} {
		wantRefusal(t, Options{Values: "placement: {preferredZones: " + zones + "}"}, "preferredZones")
	}
}
