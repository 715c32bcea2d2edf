// Package gitsend turns the updates of a Git repository's refs into packets. It runs the git program.
//
// [Repository.Install] writes the settings into the repository's configuration, and puts a script
// (hook.sh) in the place of each hook. The script starts the program, which calls [Sender.Send].
//
// Send does not trust a hook to report every update once and in order: hooks overlap, die, or
// report no old value. Under a lock it compares the refs with the ledger (ledger.go), which records
// each ref's last value, and queues the differences in the ledger. Then it builds a packet for each queued
// update (packet.go), stores the packet in the outbox, and removes the update from the queue. So a
// packet's old value is always the new value of the ref's previous packet, and an update that
// finds the outbox full waits for the next call. If the process dies between the last two steps,
// the next process stores the packet again with the same id, and the node drops the duplicate.
//
// Other programs may replace the hooks, or point Git to another folder. managers.go keeps the hooks running where that is
// possible. status.go finds the hooks that no longer run, and the missed updates that [Sender.Sync] sends.
//
// [Sender.Backfill] sends the history that the refs had at the installation. While a ref's history
// is being sent, the ref's new updates stay in the queue.
package gitsend
