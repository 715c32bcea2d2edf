// Package cisteps tests the steps for GitHub Actions and GitLab CI in deploy/ci. It runs the scripts from the
// YAML files in shallow clones, with each CI system's variables. The node uses TLS and keys. Start with
// job_test.go, which simulates the two runners.
package cisteps
