// Package rehearsal runs real nodes with exactly the arguments, variables and mounts that the Helm chart renders.
//
// It has only tests, which need Linux and must run as root. The tests simulate the parts of Kubernetes that affect a
// node. Each pod has a network namespace and a root folder. DNS names resolve only after a delay. A Service routes to the
// pods that are ready. Secrets are issued according to the chart's Certificate objects. Start at rehearsal_linux_test.go.
//
// The test in manual_linux_test.go runs the commands of docs/operate/kubernetes.md. It simulates only the kubelet. The
// API server, its controllers, helm and kubectl are real.
package rehearsal
