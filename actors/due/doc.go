// Package due publishes the packets that a partition has stored for later: timers, and sends to other repositories. It works on
// the partitions that this node leads. Apply has the rules (timer.go and send.go in package repository), so this package only repeats
// three steps: read what is due, publish it, and wait for the entry.
//
// A timer's packet enters its own partition, so one command publishes it and deletes the timer. A send is offered to the node's router,
// and a second command deletes it once it has a receipt. Each of the two has its own goroutine, so that a slow target delays no timer.
//
// The package keeps nothing between two rounds. A new leader therefore loads nothing, however many timers wait.
package due
