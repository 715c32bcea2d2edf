package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation"
)

func TestNodesFindEachOtherBeforeTheyAreReady(t *testing.T) {
	r := render(t, production())
	set := one[*appsv1.StatefulSet](t, r)
	equal(t, "pod management", set.Spec.PodManagementPolicy, appsv1.ParallelPodManagement)
	headless := named[*corev1.Service](t, r, set.Spec.ServiceName)
	equal(t, "cluster IP", headless.Spec.ClusterIP, corev1.ClusterIPNone)
	for _, s := range All[*corev1.Service](r) {
		equal(t, s.Name+" publishes pods that are not ready", s.Spec.PublishNotReadyAddresses, s == headless)
	}
	node := r.Node(1, "10.1.0.9")
	equal(t, "--name", node.Flag("name"), "waystation-1")
	equal(t, "--advertise", node.Flag("advertise"), "waystation-1."+nodesDomain)
	equal(t, "--gossip-advertise", node.Flag("gossip-advertise"), "10.1.0.9")
	equal(t, "--bootstrap-expect", node.Flag("bootstrap-expect"), "3")
	equal(t, "--join", node.Flag("join"), fmt.Sprintf("waystation-0.%s:7402,waystation-1.%[1]s:7402,waystation-2.%[1]s:7402", nodesDomain))
}

func TestAllFirstNodesCreateTheCluster(t *testing.T) {
	equal(t, "--bootstrap-expect", render(t, Options{Values: "replicas: 5"}).Node(4, "").Flag("bootstrap-expect"), "5")
	if notes := render(t, Options{Values: "{replicas: 5, bootstrapExpect: 3}"}).Notes; !strings.Contains(notes, "WARNING: bootstrapExpect") {
		t.Errorf("the notes have no warning:\n%s", notes)
	}
}

func TestGrowingRestartsNoPod(t *testing.T) {
	before := one[*appsv1.StatefulSet](t, render(t, Options{}))
	after := one[*appsv1.StatefulSet](t, render(t, Options{Values: "{replicas: 12, bootstrapExpect: 3}", Upgrade: true}))
	equal(t, "template", after.Spec.Template, before.Spec.Template)
}

func TestSingleNodeGetsAllClients(t *testing.T) {
	r := render(t, Options{Files: []string{"values-development.yaml"}})
	equal(t, "--join", r.Node(0, "").Flag("join"), "none")
	equal(t, "pod", named[*corev1.Service](t, r, "waystation").Spec.Selector[appsv1.StatefulSetPodNameLabel], "waystation-0")
}

func TestGracePeriodCoversTheWholeStop(t *testing.T) {
	forEachSetup(t, func(t *testing.T, r *Release) {
		var stop time.Duration
		for _, flag := range []string{"stop-wait", "drain-delay", "drain-timeout"} {
			d, err := time.ParseDuration(r.Node(0, "").Flag(flag))
			if err != nil {
				t.Fatalf("--%s: %v", flag, err)
			}
			stop += d
		}
		set := one[*appsv1.StatefulSet](t, r)
		equal(t, "grace period", *set.Spec.Template.Spec.TerminationGracePeriodSeconds, int64(stop.Seconds())+10)
		if *set.Spec.Replicas > 1 && (r.Node(0, "").Flag("stop-wait") == "0s" || r.Node(0, "").Flag("drain-delay") == "0s") {
			t.Error("the nodes stop without waiting")
		}
	})
}

// After a failed probe, the kubelet waits for the pod's grace period unless the probe has its own.
func TestHungNodeIsKilledWithoutTheStopWait(t *testing.T) {
	r := render(t, Options{Values: "shutdown: {stopWaitSeconds: 3600, drainDelaySeconds: 15, drainTimeoutSeconds: 20}"})
	pod := one[*appsv1.StatefulSet](t, r).Spec.Template.Spec
	for name, probe := range map[string]*corev1.Probe{"startup": pod.Containers[0].StartupProbe, "liveness": pod.Containers[0].LivenessProbe} {
		equal(t, "grace period after the "+name+" probe", *cmp.Or(probe.TerminationGracePeriodSeconds, pod.TerminationGracePeriodSeconds), 45)
	}
}

func TestOnlyReadinessAsksReadyz(t *testing.T) {
	c := one[*appsv1.StatefulSet](t, render(t, Options{})).Spec.Template.Spec.Containers[0]
	equal(t, "paths", []string{c.StartupProbe.HTTPGet.Path, c.LivenessProbe.HTTPGet.Path, c.ReadinessProbe.HTTPGet.Path},
		[]string{"/healthz", "/healthz", "/readyz"})
}

func TestProductionSurvivesTheLossOfAMachineOrZone(t *testing.T) {
	r := render(t, production())
	pod := one[*appsv1.StatefulSet](t, r).Spec.Template.Spec
	apart := pod.Affinity.PodAntiAffinity
	equal(t, "required anti-affinity", apart.RequiredDuringSchedulingIgnoredDuringExecution[0].TopologyKey, corev1.LabelHostname)
	equal(t, "preferred anti-affinity", apart.PreferredDuringSchedulingIgnoredDuringExecution[0].PodAffinityTerm.TopologyKey, corev1.LabelTopologyZone)
	spread := pod.TopologySpreadConstraints[0]
	equal(t, "spread", []any{spread.TopologyKey, spread.MaxSkew, spread.WhenUnsatisfiable}, []any{corev1.LabelTopologyZone, int32(1), corev1.DoNotSchedule})
	equal(t, "disruptions", one[*policyv1.PodDisruptionBudget](t, r).Spec.MaxUnavailable.String(), "1")
	if !slices.ContainsFunc(pod.Containers[0].Env, func(v corev1.EnvVar) bool {
		return v.Name == "WAYSTATION_ZONE" && strings.Contains(v.ValueFrom.FieldRef.FieldPath, corev1.LabelTopologyZone)
	}) {
		t.Error("the nodes do not learn their zone")
	}
}

// A Job that a selector matched would get clients, or count as a node.
func TestSelectorsMatchOnlyTheNodes(t *testing.T) {
	forEachSetup(t, func(t *testing.T, r *Release) {
		set := one[*appsv1.StatefulSet](t, r)
		selectors := []*metav1.LabelSelector{set.Spec.Selector, set.Spec.Template.Spec.TopologySpreadConstraints[0].LabelSelector}
		for _, s := range All[*corev1.Service](r) {
			selectors = append(selectors, &metav1.LabelSelector{MatchLabels: s.Spec.Selector})
		}
		for _, b := range All[*policyv1.PodDisruptionBudget](r) {
			selectors = append(selectors, b.Spec.Selector)
		}
		for owner, pod := range podTemplates(r) {
			have := labels.Merge(pod.Labels, labels.Set{appsv1.StatefulSetPodNameLabel: set.Name + "-0"})
			for _, s := range selectors {
				equal(t, fmt.Sprint(s.MatchLabels, " selects ", owner), selects(t, s, have), owner == set.Name)
			}
		}
	})
}

func TestObjectsHaveValidNamesAndTheReleasesNamespace(t *testing.T) {
	forEachSetup(t, func(t *testing.T, r *Release) {
		for _, o := range r.Objects {
			m := o.(metav1.Object)
			equal(t, m.GetName(), validation.IsDNS1035Label(m.GetName()), nil)
			equal(t, "namespace of "+m.GetName(), m.GetNamespace(), one[*appsv1.StatefulSet](t, r).Namespace)
		}
	})
}

func TestSettingsBecomeFlags(t *testing.T) {
	node := render(t, Options{Values: everyOption}).Node(0, "")
	equal(t, "flags", []string{node.Flag("backlog-packets"), node.Flag("retention"), node.Flag("log-format")}, []string{"20000000", "14d", ""})
}
