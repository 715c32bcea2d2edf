package check

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

func TestRecoveryContinuesFromTheLastPod(t *testing.T) {
	t.Parallel()
	program := compileWaystation(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	with := func(values string) *Release {
		return render(t, Options{Values: "{settings: {partitions: 3, disk-reserve: 0, memory-limit: 256MiB}, " + values + "}"})
	}
	l := &localRelease{t, ctx, cancel, program, t.TempDir(), "waystation", 4, with("")}
	l.createSecrets()
	kills := []func(){l.start(0, ""), l.start(1, ""), l.start(2, "")}
	l.exec(0, "", "status", "--wait=1m", "--copies=3")
	l.exec(0, "before the loss", "send", "--repo=r", "--id=1")
	l.exec(0, "", "verify") // make sure that the node that will survive has the packet
	for _, kill := range kills {
		kill()
	}
	l.must(os.RemoveAll(l.dataVolume(0)))
	l.must(os.RemoveAll(l.dataVolume(1)))

	plan := one[*batchv1.Job](t, with("stopped: true, recover: {node: waystation-2}"))
	pod := &plan.Spec.Template.Spec
	if out, err := l.command(pod, pod.Containers[0], 2).CombinedOutput(); !strings.Contains(string(out), "nothing was changed") {
		t.Fatalf("the plan: %v\n%s", err, out)
	}
	job := one[*batchv1.Job](t, with("stopped: true, recover: {node: waystation-2, acceptLoss: true, retention: 30d}"))
	equal(t, "the Job keeps its name", job.Name == plan.Name, false)
	pod = &job.Spec.Template.Spec
	l.output(l.command(pod, pod.Containers[0], 2), "waystation-2 is the only node")

	l.Release = with("recover: {node: waystation-2}")
	for i := range 3 {
		l.start(i, "")
	}
	l.exec(0, "", "status", "--wait=1m", "--copies=3")
	equal(t, "copies of the packet", strings.Count(l.exec(1, "", "tail", "r"), "before the loss"), 1)
}

func TestEmptyPodsJoinTheRecoveredOneAndCreateNoCluster(t *testing.T) {
	r := render(t, Options{Values: "{replicas: 5, bootstrapExpect: 3, recover: {node: waystation-4}}"})
	equal(t, "--bootstrap-expect", r.Node(0, "").Flag("bootstrap-expect"), "")
	equal(t, "joins the survivor", strings.Contains(r.Node(0, "").Flag("join"), "waystation-4."+nodesDomain), true)
}

func TestRecoveryWaitsForStoppedNodesAndDeletesNoBackup(t *testing.T) {
	const backups = "backup: {enabled: true, claimName: c}"
	for values, pods := range map[string]int32{"stopped: true": 0, "recover: {node: waystation-2}": 3} {
		r := render(t, Options{Values: fmt.Sprintf("{%s, %s}", values, backups)})
		equal(t, "pods with "+values, *one[*appsv1.StatefulSet](t, r).Spec.Replicas, pods)
		equal(t, "backups are suspended with "+values, *one[*batchv1.CronJob](t, r).Spec.Suspend, true)
	}
	o := Options{Upgrade: true, Values: "{stopped: true, recover: {node: waystation-2}}", Present: []runtime.Object{present("Pod", "waystation-2")}}
	wantRefusal(t, o, "waystation-2 still exists")
}
