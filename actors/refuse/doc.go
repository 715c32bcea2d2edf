// Package refuse defines Refusal, the error with which the relay rejects a packet, a settlement or
// a call, together with its codes and the reasons by which refusals are counted. See refusal.go.
package refuse
