// Package faultfs has file systems that misbehave on purpose, for tests and the load test.
//
// LossyFS (lossy.go) loses unsynced writes when the process is killed, as a power loss does. SlowFS
// (slow.go) delays each sync. Both wrap another file system, and can be used as a storage.FS.
package faultfs
