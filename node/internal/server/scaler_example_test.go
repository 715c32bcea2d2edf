package server_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/externalscaler"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

const chartService = "waystation.waystation.svc.cluster.local"

type secretRef struct{ Name, Key, Parameter string }

type exampleContainer struct {
	Name string
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct {
			SecretKeyRef secretRef `yaml:"secretKeyRef"`
		} `yaml:"valueFrom"`
	}
}

func (c exampleContainer) flag(name string) string { return c.Args[slices.Index(c.Args, name)+1] }

// exampleSpec has the fields that KEDA reads from a Deployment, a TriggerAuthentication and a ScaledObject.
type exampleSpec struct {
	Template struct {
		Spec struct{ Containers []exampleContainer }
	}
	SecretTargetRef []secretRef `yaml:"secretTargetRef"`
	ScaleTargetRef  struct {
		Name      string
		Container string `yaml:"envSourceContainerName"`
	} `yaml:"scaleTargetRef"`
	Triggers []struct {
		Metadata          map[string]string
		AuthenticationRef struct{ Name string } `yaml:"authenticationRef"`
	}
}

// readExamples returns the objects in files of deploy/examples, by "kind/name".
func readExamples(t *testing.T, files ...string) map[string]exampleSpec {
	t.Helper()
	specs := map[string]exampleSpec{}
	for _, file := range files {
		for d := yaml.NewDecoder(strings.NewReader(fileText(t, filepath.Join("../../../deploy/examples", file)))); ; {
			var object struct {
				Kind     string
				Metadata struct{ Name string }
				Spec     exampleSpec
			}
			if err := d.Decode(&object); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				t.Fatalf("%s: %v", file, err)
			}
			specs[object.Kind+"/"+object.Metadata.Name] = object.Spec
		}
	}
	return specs
}

func fileText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	testkit.NoError(t, err)
	return string(text)
}

// resolvedTrigger is what KEDA makes of the example.
type resolvedTrigger struct {
	metadata, authParams map[string]string
	worker               exampleContainer
}

// resolveExample resolves the example's trigger as KEDA does. secrets has values by "name/key".
func resolveExample(t *testing.T, secrets map[string]string) resolvedTrigger {
	t.Helper()
	specs := readExamples(t, "worker.yaml", "keda.yaml")
	object := specs["ScaledObject/reviewers"]
	r, env := resolvedTrigger{metadata: map[string]string{}, authParams: map[string]string{}}, map[string]string{}
	for _, c := range specs["Deployment/"+object.ScaleTargetRef.Name].Template.Spec.Containers {
		if c.Name == object.ScaleTargetRef.Container {
			r.worker = c
		}
	}
	for _, v := range r.worker.Env {
		env[v.Name] = v.Value + secrets[v.ValueFrom.SecretKeyRef.Name+"/"+v.ValueFrom.SecretKeyRef.Key]
	}
	for name, value := range object.Triggers[0].Metadata {
		if !strings.HasSuffix(name, "FromEnv") {
			r.metadata[name] = value
		} else if env[value] != "" {
			r.metadata[name] = env[value]
		}
	}
	for _, ref := range specs["TriggerAuthentication/"+object.Triggers[0].AuthenticationRef.Name].SecretTargetRef {
		r.authParams[ref.Parameter] = secrets[ref.Name+"/"+ref.Key]
	}
	return r
}

// dial connects as KEDA does, with the trigger's address resolved to n.
func (r resolvedTrigger) dial(t *testing.T, n *node) *grpc.ClientConn {
	t.Helper()
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(r.authParams["caCert"])) {
		t.Fatal("the trigger has no caCert")
	}
	dns := manual.NewBuilderWithScheme("dns")
	dns.InitialState(resolver.State{Addresses: []resolver.Address{{Addr: n.Addresses.GRPC}}})
	dns.BuildCallback = func(target resolver.Target, _ resolver.ClientConn, _ resolver.BuildOptions) {
		if target.Endpoint() != chartService+":7400" {
			t.Errorf("gRPC resolves %q", target.Endpoint())
		}
	}
	conn, err := grpc.NewClient(r.metadata["scalerAddress"], grpc.WithNoProxy(), grpc.WithResolvers(dns),
		grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13})))
	testkit.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// wantWorkers polls as KEDA does, until it would want this many workers, for a demand of at least least.
func (r resolvedTrigger) wantWorkers(t *testing.T, n *node, least, workers int64) {
	t.Helper()
	scaler, ref := externalscaler.NewExternalScalerClient(r.dial(t, n)), &externalscaler.ScaledObjectRef{ScalerMetadata: r.metadata}
	await(t, fmt.Sprintf("%s to ask for %d workers", n.Name, workers), func() bool {
		specs, err := scaler.GetMetricSpec(t.Context(), ref)
		if err != nil {
			return false
		}
		spec := specs.GetMetricSpecs()[0]
		values, err := scaler.GetMetrics(t.Context(), &externalscaler.GetMetricsRequest{ScaledObjectRef: ref, MetricName: spec.GetMetricName()})
		if err != nil {
			return false
		}
		value, target := values.GetMetricValues()[0], spec.GetTargetSize()
		if value.GetMetricValueFloat() != float64(value.GetMetricValue()) || spec.GetTargetSizeFloat() != float64(target) ||
			strconv.FormatInt(target, 10) != r.worker.flag("--concurrency") {
			t.Fatalf("%v and %v, for a worker with %q", spec, value, r.worker.Args)
		}
		active, err := scaler.IsActive(t.Context(), ref)
		demand := value.GetMetricValue()
		return err == nil && active.GetResult() == (workers > 0) && demand >= least && (demand+target-1)/target == workers
	})
}

// startForExample starts three nodes that require keys and TLS, with a certificate for the chart's Service.
func startForExample(t *testing.T, ca *testCA, adminKey string) (nodes []*node) {
	t.Helper()
	ca.node("node", func(c *x509.Certificate) { c.DNSNames = []string{chartService} })
	for i := range 3 {
		nodes = append(nodes, start(t, dataDir(t), func(c *config.Config) {
			c.Name, c.Security.RequireKeys, c.Security.AdminKeyFile = fmt.Sprint("n", i), true, keyFile(t, adminKey)
			c.Security.TLSCert, c.Security.TLSKey = ca.file("node.pem"), ca.file("node.key")
			if i > 0 {
				c.Join = nodes[0].Addresses.Gossip
			}
		}))
	}
	return nodes
}

// keepWorking keeps a worker connected until the test ends. A node can end the stream when leaders move, and a real worker then reconnects.
func (h keyHolder) keepWorking(group string) {
	var running sync.WaitGroup
	h.t.Cleanup(running.Wait)
	running.Go(func() {
		for ctx := h.t.Context(); cadence.Sleep(ctx, 10*time.Millisecond); {
			stream, err := h.tryWork(group)
			for err == nil {
				_, err = stream.Recv()
			}
		}
	})
}

func TestExampleScalesFromZeroThroughEveryNode(t *testing.T) {
	t.Parallel()
	ca, adminKey := newAuthority(t), apikey.New()
	nodes, secrets := startForExample(t, ca, adminKey), map[string]string{"reviewers-waystation/ca.crt": fileText(t, ca.file("ca.pem"))}
	plain := keyHolder{t: t, n: nodes[0], key: adminKey}
	plain.wantScaler(ciTrigger, codes.Unauthenticated, "caCert", "restart its operator")

	keda := resolveExample(t, secrets)
	conn := keda.dial(t, nodes[0])
	root, group := plain.at(&node{conn: conn, rpc: waystationv1.NewWaystationClient(conn)}), keda.worker.flag("--group")
	await(t, "the cluster to store the first key", func() bool { return root.keys(`{"cluster":true}`)["admin-key-file"] != nil })
	root.do("CreateGroup", `{"name":"`+group+`"}`) // a second attempt finds that the group exists
	worker := root.create("reviewers", `"grant":{"allow":["work"],"groups":["`+group+`"]}`)
	secrets["reviewers-waystation/key"] = worker.key + "\n"
	keda = resolveExample(t, secrets)
	for _, n := range nodes {
		keda.wantWorkers(t, n, 0, 0)
	}

	stream, err := externalscaler.NewExternalScalerClient(keda.dial(t, nodes[2])).StreamIsActive(t.Context(), &externalscaler.ScaledObjectRef{ScalerMetadata: keda.metadata})
	testkit.NoError(t, err)
	wantActive := func(want bool) {
		t.Helper()
		if m, err := stream.Recv(); err != nil || m.GetResult() != want {
			t.Fatalf("the stream has %v, %v; want %v", m, err, want)
		}
	}
	wantActive(false)
	for i := range 20 {
		root.must("Publish", packetFor(fmt.Sprint("r", i)), nil)
	}
	wantActive(true)
	keda.wantWorkers(t, nodes[1], 1, 1) // the group's lanes are indexed when its first worker connects
	worker.keepWorking(group)
	for _, n := range nodes {
		keda.wantWorkers(t, n, 20, 2)
	}
}

// Before 2.20, KEDA shares one connection and its TLS settings among all triggers with one address. So our example needs a unique address.
func TestExampleSharesNoConnectionAndRefusalsNameTheSharedOne(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	ca.node("node", func(c *x509.Certificate) { c.DNSNames = []string{chartService} })
	n := start(t, dataDir(t), func(c *config.Config) {
		c.Security.TLSCert, c.Security.TLSKey, c.Security.TLSClientCA = ca.file("node.pem"), ca.file("node.key"), ca.file("ca.pem")
	})
	keda := resolveExample(t, map[string]string{"reviewers-waystation/ca.crt": fileText(t, ca.file("ca.pem"))})
	if address := keda.metadata["scalerAddress"]; !strings.Contains(address, "#") {
		t.Errorf("every team's trigger has the address %s", address)
	}
	withoutCertificate := keyHolder{t: t, n: &node{conn: keda.dial(t, n)}}
	answer := withoutCertificate.wantScaler(ciTrigger, codes.Unauthenticated, "requires a client certificate", "tlsClientCert", "#NAME")
	if strings.Contains(answer, "--tls-client-cert") {
		t.Errorf("the remedy is for a command: %s", answer)
	}
}
