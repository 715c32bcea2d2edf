package check

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

const (
	inBucket = `s3: {url: "s3://b/p", endpoint: "https://s3.test", region: r, secretName: s3, caSecretName: s3-ca}`
	// withBucket and withVolume are setups for the tests of all pods.
	withBucket = `{backup: {enabled: true, keepFor: 30d, ` + inBucket + `}, restore: {enabled: true, name: b-1, retention: 60d, ` + inBucket + `}}`
	withVolume = `{insecure: true, backup: {enabled: true, claimName: new}, restore: {enabled: true, claimName: old}}`
)

func TestBackupsNeverOverlapOrHang(t *testing.T) {
	equal(t, "CronJobs by default", len(All[*batchv1.CronJob](render(t, Options{}))), 0)
	job := one[*batchv1.CronJob](t, render(t, Options{Values: withVolume})).Spec
	equal(t, "overlap", job.ConcurrencyPolicy, batchv1.ForbidConcurrent)
	equal(t, "has a deadline", job.JobTemplate.Spec.ActiveDeadlineSeconds != nil, true)
}

func TestBucketReachesTheCommandsAndNotTheNodes(t *testing.T) {
	r := render(t, Options{Values: withBucket})
	pods := podTemplates(r)
	const flags = "s3://b/p --s3-endpoint=https://s3.test --s3-region=r --s3-ca=/etc/waystation/s3/ca.crt "
	for want, c := range map[string]corev1.Container{
		"backup --to=" + flags + "--keep=7 --keep-for=30d": pods["waystation-backup"].Spec.Containers[0],
		"restore --from=" + flags:                          pods["waystation"].Spec.InitContainers[0],
	} {
		if got := strings.Join(c.Args, " "); !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
		equal(t, c.Name+" has the secret", slices.ContainsFunc(c.Env, func(v corev1.EnvVar) bool {
			return v.Name == "AWS_SECRET_ACCESS_KEY" && v.ValueFrom.SecretKeyRef.Name == "s3" && *v.ValueFrom.SecretKeyRef.Optional
		}), true)
	}
	args := pods["waystation"].Spec.InitContainers[0].Args
	equal(t, "last arguments", args[len(args)-2:], []string{"--retention=60d", "b-1"})
	equal(t, "the nodes have credentials", strings.Contains(fmt.Sprint(r.Node(0, "10.1.0.9").Env), "AWS_"), false)
}

func TestOnlyTheBackupAsksForEncryption(t *testing.T) {
	values := `{backup: {enabled: true, sse: "aws:kms", sseKmsKeyId: k, ` + inBucket + `}, restore: {enabled: true, ` + inBucket + `}}`
	pods := podTemplates(render(t, Options{Values: values}))
	equal(t, "backup", strings.Contains(fmt.Sprint(pods["waystation-backup"].Spec.Containers[0].Args), " --s3-sse=aws:kms --s3-sse-kms-key-id=k "), true)
	equal(t, "restore", strings.Contains(fmt.Sprint(pods["waystation"].Spec.InitContainers[0].Args), "sse"), false)
	wantRefusal(t, Options{Values: "backup: {enabled: true, claimName: c, sse: AES256}"}, "needs backup.s3.url")
	wantRefusal(t, Options{Values: "backup: {enabled: true, sseKmsKeyId: k, " + inBucket + "}"}, "needs backup.sse aws:kms")
}

// The pods must have no AWS_ variables, even empty ones, because a static key could override the service account's cloud role.
func TestRolesReplaceStaticKeysAndOnlyBackupsGetTheirs(t *testing.T) {
	r := render(t, Options{Upgrade: true, Values: `
serviceAccount: {annotations: {role: reader}}
restore: {enabled: true, s3: {url: "s3://b"}}
backup: {enabled: true, s3: {url: "s3://b"}, serviceAccount: {annotations: {role: writer}}}`})
	roles := map[string]string{}
	for owner, pod := range podTemplates(r) {
		roles[owner] = named[*corev1.ServiceAccount](t, r, pod.Spec.ServiceAccountName).Annotations["role"]
		equal(t, owner+" has static keys", strings.Contains(pod.String(), "AWS_"), false)
	}
	equal(t, "roles", roles, map[string]string{"waystation": "reader", "waystation-safe-to-update": "reader", "waystation-backup": "writer"})
	equal(t, "account by default", podTemplates(render(t, Options{Values: withBucket}))["waystation-backup"].Spec.ServiceAccountName, "waystation")
}

func TestRestoredReleaseCreatesNoClusterAndSurvivesAnUpgrade(t *testing.T) {
	installed, upgraded := render(t, Options{Values: withVolume}), render(t, Options{Values: withVolume, Upgrade: true})
	equal(t, "--bootstrap-expect", installed.Node(1, "10.1.0.9").Flag("bootstrap-expect"), "")
	equal(t, "the pods after an upgrade", one[*appsv1.StatefulSet](t, upgraded).Spec.Template, one[*appsv1.StatefulSet](t, installed).Spec.Template)
}

func TestWrongValuesOfBackupAndRestore(t *testing.T) {
	claim := &corev1.PersistentVolumeClaim{
		TypeMeta: metav1.TypeMeta{Kind: "PersistentVolumeClaim"}, ObjectMeta: metav1.ObjectMeta{Name: "single"},
		Spec: corev1.PersistentVolumeClaimSpec{AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}},
	}
	for values, want := range map[string]string{
		`backup: {enabled: true}`:                                    "set either backup.claimName or backup.s3.url",
		`restore: {enabled: true, claimName: c, ` + inBucket + `}`:   "set either restore.claimName or restore.s3.url",
		`backup: {enabled: true, claimName: c, s3: {region: r}}`:     "has no effect",
		`backup: {keepFor: week}`:                                    "keepFor",
		`restore: {claimName: c}`:                                    "would start empty",
		`restore: {enabled: true, claimName: single}`:                "only one machine can mount",
		`{replicas: 1, restore: {enabled: true, claimName: single}}`: "<nil>",
	} {
		if _, err := Render(Options{Values: values, Present: []runtime.Object{claim}}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", values, err, want)
		}
	}
}
