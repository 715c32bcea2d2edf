// Package gitsend turns the updates of a Git repository's refs into packets. It works by running git.
//
// [Repository.Install] writes the settings into the repository's configuration, and puts a script (hook.sh) in the place of each
// hook. The script starts waystation, which calls [Sender.Send]. That start costs many times more than a shell, so the script
// first rules out the calls that changed no watched ref. When in doubt, it starts waystation.
//
// Send does not rely on the hooks to report every update once and in order, because hooks may overlap, die, or report
// no old value. Instead, Send takes a lock and compares the refs with the ledger (ledger.go), which records each ref's
// last value. It queues the differences in the ledger. Then it builds a packet for each queued update (packet.go),
// stores the packet in the outbox, and removes the update from the queue. So a packet's old value is always the new
// value of the ref's previous packet. If the outbox is full, the update stays queued until the next call. If the
// process dies before it removes a stored update from the queue, the next process stores the packet again with the same
// id, and the node drops the duplicate.
//
// Other programs may replace the hooks, or point Git to another folder. managers.go keeps our hooks working in such cases, where
// possible. status.go finds the hooks that no longer run. It also finds missed updates, which [Sender.Sync] can then send.
//
// [Sender.Backfill] sends the history that the refs had at the installation. A ref's new updates stay in the queue until
// its history is sent. New refs stay there until the whole backfill has ended.
package gitsend
