package main

// bug is a deliberate change to the source that breaks one promise. A test must detect it.
// The promise is one of P1 to P9 in docs/ARCHITECTURE.md, or a word for a guarantee that has no number.
type bug struct {
	name, promise string
	file          string
	old, new      string // new replaces old, which must occur exactly once in file
	pkg, test     string // the test that must fail with this bug
}

var bugs = []bug{
	{
		name: "the log is written without a sync", promise: "P1",
		file: "cluster/logwriter.go",
		old:  "err := batch.Commit(sync)", new: "err := batch.Commit(false)",
		pkg: "systemtest/crash", test: "TestPowerLoss",
	},
	{
		name: "the spill is not made", promise: "P1",
		file: "actors/repository/spill.go",
		old:  "m.eff.set(m.state.Keys.Spill(x.Index, x.Base, x.Kind), m.vbuf)", new: "if x.Kind != record.SpillRun { m.eff.set(m.state.Keys.Spill(x.Index, x.Base, x.Kind), m.vbuf) }",
		pkg: "systemtest/crash", test: "TestPowerLoss",
	},
	{
		name: "a file with waiting packets is reused", promise: "P1",
		file: "storage/raftlog/segment_detached.go",
		old:  "s.hasDetached = true", new: "_ = s",
		pkg: "systemtest/crash", test: "TestPowerLoss",
	},
	{
		name: "the spill leaves a packet out", promise: "P1",
		file: "actors/repository/internal/state/spill.go",
		old:  "x.Packets[x.IndexAbove(r.Priorities[priority].First-1):]", new: "x.Packets[min(x.IndexAbove(r.Priorities[priority].First), len(x.Packets)-1):]",
		pkg: "actors/repository", test: "TestMachineAgainstModel",
	},
	{
		name: "a snapshot is laid over what was there", promise: "P1",
		file: "storage/pebble_install.go",
		old:  "pebble.KeyRange{Start: lower, End: upper}", new: "pebble.KeyRange{}",
		pkg: "storage", test: "TestConformance/Stage",
	},
	{
		name: "the log is reset without its marker's removal", promise: "P1",
		file: "storage/raftlog/log_install.go",
		old:  "b.SetHardState(g, hs)\n\tb.DropInstallMarker(g)", new: "b.SetHardState(g, hs)",
		pkg: "storage/memstore", test: "TestConformance/InstallCrash",
	},
	{
		name: "tables that a damaged manifest forgot are not missed", promise: "P1",
		file: "storage/pebble.go",
		old:  "return w.check(p.name, next)", new: "return w.check(p.name, next+1<<40)",
		pkg: "storage", test: "TestFlippedBitsEverywhere",
	},
	{
		name: "a cut beside a damaged block takes the rest of the table", promise: "P1",
		file: "storage/pebble_install.go",
		old:  "l, u, err := p.safeExciseRange(context.Background(), lower, upper)", new: "l, u, err := lower, upper, error(nil)",
		pkg: "storage", test: "TestCutBesideDamage",
	},
	{
		name: "a segment's sync is left out", promise: "P1",
		file: "storage/raftlog/segment_log.go",
		old:  "if err := storage.RetryOnEINTR(s.file.SyncData); err != nil {", new: "if err := error(nil); err != nil {",
		pkg: "storage", test: "TestLossyConformance/LogCrash",
	},
	{
		name: "a segment's torn end is read", promise: "P1",
		file: "storage/raftlog/segment_tail.go",
		old:  "if !ok || !notTorn(v.verify(&f)) && f.seq > syncedSeq {", new: "if !ok {",
		pkg: "storage", test: "TestLossyConformance/LogCrash",
	},
	{
		name: "a segment begins before the one in front is synced", promise: "P1",
		file: "storage/raftlog/segment_log.go",
		old:  "if l.durableSeq != l.lastSeq {", new: "if l.durableSeq > l.lastSeq {",
		pkg: "storage", test: "TestLossyConformance/LogCrash",
	},
	{
		name: "a segment's synced frames are not missed", promise: "P1",
		file: "storage/raftlog/segment_open.go",
		old:  `if t.lostFramesText != "" {`, new: `if t.lostFramesText == "none" {`,
		pkg: "storage/raftlog", test: "TestLostFrame",
	},
	{
		name: "a gap is let through", promise: "P2",
		file: "actors/repository/internal/state/repo_reads.go",
		old:  "case position > prod.Last+1:", new: "case position > prod.Last+1000:",
		pkg: "actors/repository", test: "TestMachineAgainstModel",
	},
	{
		name: "a grant passes over the head", promise: "P2",
		file: "actors/repository/grant.go",
		old:  "for i := x.IndexAbove(cursor); i < len(x.Packets); i++ {", new: "for i := x.IndexAbove(cursor + 1); i < len(x.Packets); i++ {",
		pkg: "actors/repository", test: "TestMachineAgainstModel",
	},
	{
		name: "a settlement over a hole is taken", promise: "P2",
		file: "actors/repository/settle.go",
		old:  "return s.Failed == 0 || next.Info.Seq != s.Failed, err", new: "return s.Failed == 0 || next.Info.Seq == 0, err",
		pkg: "actors/repository", test: "TestMachineAgainstModel",
	},
	{
		name: "another packet's end ends the back-off", promise: "P2",
		file: "actors/repository/retained.go",
		old:  "\t\tl.Heads[priority] = record.HeadAttempts{}\n", new: "\t\tl.Heads = [Priorities]record.HeadAttempts{}\n",
		pkg: "actors/repository", test: "TestBackoffSurvivesExpiry",
	},
	{
		name: "ids are not remembered", promise: "P3",
		file: "actors/repository/waiting_id.go",
		old:  "m.rememberID(r.ID, p.id, x)", new: "_ = p.contentCRC",
		pkg: "actors/repository", test: "TestMachineAgainstModel",
	},
	{
		name: "an id is forgotten a millisecond early", promise: "P3",
		file: "actors/repository/internal/state/ids.go",
		old:  "if newest.UntilMs > now {", new: "if now++; newest.UntilMs > now {",
		pkg: "actors/repository", test: "TestIDWindowEdge",
	},
	{
		name: "an id is known a millisecond too long", promise: "P3",
		file: "actors/repository/internal/state/ids.go",
		old:  "newest.AtMs+int64(ns.Limits.DedupWindowMs) <= now {", new: "newest.AtMs+int64(ns.Limits.DedupWindowMs) < now {",
		pkg: "actors/repository", test: "TestIDWindowEdge",
	},
	{
		name: "the ids lie in eight buckets", promise: "P3",
		file: "actors/repository/id_carry.go",
		old:  "|| n >= maxBuckets &&", new: "|| n > maxBuckets &&",
		pkg: "actors/repository", test: "TestIDWindow",
	},
	{
		name: "ids of before a restart count as learned unread", promise: "P3",
		file: "actors/repository/internal/view/filter_loader.go",
		old:  "b.Bloom.Merge(l.filter)", new: "_ = l.filter",
		pkg: "actors/repository", test: "TestLessons",
	},
	{
		name: "positions are not stored", promise: "P3",
		file: "actors/repository/producer.go",
		old:  "m.storeProducer(r, x.name, x.p)", new: "_ = x",
		pkg: "actors/repository", test: "TestMachineAgainstModel",
	},
	{
		name: "a dropped producer is known still", promise: "P3",
		file: "actors/repository/producer.go",
		old:  "\tr.Producers.SetOther(string(id), nil)\n", new: "\tdelete(r.Producers.Others, string(id))\n",
		pkg: "actors/repository", test: "TestProducerComesBackWithinAnEntry",
	},
	{
		name: "a producer that was idle for long is known still", promise: "P3",
		file: "actors/repository/internal/state/repo_reads.go",
		old:  "if p == nil || st.IdleExpired(p.SeenMs, st.LogTimeMs) {", new: "if p == nil {",
		pkg: "actors/repository", test: "TestMachineAgainstModel",
	},
	{
		name: "a duplicate by id keeps its position", promise: "P3",
		file: "actors/repository/publish.go",
		old:  "m.advancePosition(r, p, &b.producer, known.Seq)", new: "_ = known",
		pkg: "actors/repository", test: "TestMachineAgainstModel",
	},
	{
		name: "a second lease is granted", promise: "P4",
		file: "actors/repository/grant.go",
		old:  "case l.Token != 0:\n\t\treturn GrantResult{Code: Leased}, nil", new: "case l.Token == 1:\n\t\treturn GrantResult{Code: Leased}, nil",
		pkg: "actors/repository", test: "TestMachineAgainstModel",
	},
	{
		name: "an old token is accepted", promise: "P4",
		file: "actors/repository/settle.go",
		old:  "if s.Token == 0 || l.Token != s.Token {", new: "if s.Token == 0 || l.Token == 0 {",
		pkg: "actors/repository", test: "TestMachineAgainstModel",
	},
	{
		name: "an ended lease says yes to anything", promise: "P4",
		file: "actors/repository/settle.go",
		old:  "x.Token != 0 && s.repeats(x)", new: "x.Token != 0",
		pkg: "actors/repository", test: "TestMachineAgainstModel",
	},
	{
		name: "only the last ended lease is known", promise: "P4",
		file: "actors/repository/settle.go",
		old:  "for i := range l.Ended {", new: "for i := range l.Ended[:1] {",
		pkg: "actors/repository", test: "TestSettlementTwiceAfterOtherLeases",
	},
	{
		name: "an expired packet leaves no dead letter", promise: "P6",
		file: "actors/repository/expire.go",
		old:  "m.endHead(g, r, l, priority, h, ReasonExpired)", new: "m.advanceCursor(g, r, l, priority, h.Info.Seq)",
		pkg: "actors/repository", test: "TestMachineAgainstModel",
	},
	{
		name: "expiry leaves out lanes without an index", promise: "P6",
		file: "actors/repository/expire.go",
		old:  "if !waits || l.TTLExemptionMs(priority, seq) != 0 {", new: "if !waits || l.TTLExemptionMs(priority, seq) != 0 || !g.IsIndexed(r.ID) {",
		pkg: "actors/repository", test: "TestRetentionBeforeBackfill",
	},
	{
		name: "a dead letter blocks its lane", promise: "P7",
		file: "actors/repository/order_policy.go",
		old:  "\treturn m.advanceCursor(g, r, l, l.LeasePriority, seq)\n", new: "\treturn nil\n",
		pkg: "actors/repository", test: "TestMachineAgainstModel",
	},
	{
		name: "a blocked lane goes on", promise: "P7",
		file: "actors/repository/order_policy.go",
		old:  "l.BlockedSeq, l.BlockedPriority, l.Dirty = seq, l.LeasePriority, true", new: "l.Dirty = true",
		pkg: "actors/repository", test: "TestMachineAgainstModel",
	},
	{
		name: "a redriven packet keeps its place", promise: "P2",
		file: "actors/repository/redriven.go",
		old:  "Seq: r.LastSeq, RedriveOf: redriveOf,", new: "Seq: redriveOf, RedriveOf: redriveOf,",
		pkg: "actors/repository", test: "TestMachineAgainstModel",
	},
	{
		name: "overtaking forgets the attempts", promise: "P7",
		file: "actors/repository/grant.go",
		old:  "\th := &l.Heads[priority]\n", new: "\tmine := l.Heads[priority]\n\tl.Heads = [Priorities]record.HeadAttempts{}\n\tl.Heads[priority] = mine\n\th := &l.Heads[priority]\n",
		pkg: "actors/repository", test: "TestAttemptsSurviveOvertaking",
	},
	{
		name: "a client switches streams with packets in flight", promise: "P2",
		file: "client/routing.go",
		old:  "case l.InFlight() == 0:\n\t\tp.pin(l, want)", new: "case true:\n\t\tp.pin(l, want)",
		pkg: "client", test: "TestLaneIsDrainedBeforeItSwitches",
	},
	{
		name: "a client believes an older term", promise: "P1",
		file: "client/leadermap.go",
		old:  "p.GetTerm() <= l.term", new: "p.GetTerm() == l.term",
		pkg: "client", test: "TestAtlasMergesByTerm",
	},
	{
		name: "the first group's settlement deletes the packet", promise: "groups",
		file: "actors/repository/retained.go",
		old:  "to: to, dropThrough: from}", new: "to: to, dropThrough: to}",
		pkg: "actors/repository", test: "TestRedriveLeavesOtherGroupsAlone",
	},
	{
		name: "a rejected packet leaves no dead letter", promise: "P7",
		file: "actors/repository/settle.go",
		old:  "reason := h.DeadReason(", new: "if rejected { return true, m.applyOrderPolicy(g, r, l, x.Info.Seq) }\n\treason := h.DeadReason(",
		pkg: "actors/repository", test: "TestRedriveLeavesOtherGroupsAlone",
	},
	{
		name: "a busy repository fills whole entries", promise: "P5",
		file: "actors/intake/batcher.go",
		old:  "max(minQuantum, limit/max(b.queue.Len(), 1))", new: "max(minQuantum, limit)",
		pkg: "actors/intake", test: "TestQuietFlowIsInTheNextEntry",
	},
	{
		name: "a busy repository is leased ahead of those that wait", promise: "P5",
		file: "actors/fair/ready_page.go",
		old:  "q.isFull() || q.overflow && !paged", new: "q.isFull()",
		pkg: "actors/fair", test: "TestWindowServesInTurn",
	},
	{
		name: "a tenant's flood fills the queue of ready lanes", promise: "P5",
		file: "actors/fair/lane_queue.go",
		old:  "case t.front == nil:", new: "case t.front == nil || t.lanes > 0:",
		pkg: "actors/fair", test: "TestFloodDelaysOthersByOneLane",
	},
	{
		name: "a full intake budget admits each repository's first packet", promise: "P6",
		file: "actors/intake/budget.go",
		old:  "(h.bytes > 0 || n > b.maxSinglePacket())", new: "h.bytes > 0",
		pkg: "actors/intake", test: "TestSinglePacketAtItsLimit",
	},
	{
		name: "a share is lent whole if any of the limit is free", promise: "limits",
		file: "actors/repository/loan.go",
		old:  "lent := min(max(x.Want[r], share)-share, merged.Free[r])", new: "lent := max(x.Want[r], share) - share\n\t\tif merged.Free[r] == 0 { lent = 0 }",
		pkg: "actors/repository", test: "TestLoansNeverExceedTheLimits",
	},
	{
		name: "each group borrows the whole shared limit", promise: "limits",
		file: "actors/repository/internal/view/limits.go",
		old:  "copy(homes[i].Taken[record.SetResources:], shared.Used[:])", new: "_ = shared",
		pkg: "actors/repository", test: "TestLoansNeverExceedASharedLimit",
	},
	{
		name: "a lease that reached nobody stays hidden", promise: "P8",
		file: "node/internal/route/take_back.go",
		old:  "q = proto.CloneOf(q)", new: "if q = proto.CloneOf(q); q != nil { return partitions }",
		pkg: "systemtest/whole", test: "TestBookkeepers",
	},
	{
		name: "a message's receive count stays at 1", promise: "P9",
		file: "integrations/sqs/receive.go",
		old:  "return earlier + uint64(d.GetAttempt())", new: "return earlier + 1",
		pkg: "systemtest/whole", test: "TestBookkeepers",
	},
	{
		name: "a split leaves a lease's charge behind", promise: "P9",
		file: "actors/repository/split_charges.go",
		old:  "c.Windows), &c, n)", new: "c.Windows), &c, 0)",
		pkg: "actors/repository", test: "TestSplitMovesAChargeWithItsLease",
	},
	{
		name: "a repeated settlement publishes its next packets again", promise: "next",
		file: "actors/repository/apply.go",
		old:  "m.settled = settledRange{} // only the commands directly after a settlement belong to it", new: "_ = m.settled",
		pkg: "actors/repository", test: "TestNextPacketsArePublishedOnce",
	},
	{
		name: "a settlement cannot delete the state", promise: "next",
		file: "actors/repository/value.go",
		old:  "if !m.settledIn.Cfg.Stateful {", new: "if !m.settledIn.Cfg.Stateful || len(data) == 0 {",
		pkg: "actors/repository", test: "TestEffectsAgainstModel",
	},
	{
		name: "a cancelled timer's packet is delivered", promise: "next",
		file: "actors/repository/timer.go",
		old:  "return m.withdrawFired(r, old.Fired)", new: "return r != nil, nil",
		pkg: "actors/repository", test: "TestEffectsAgainstModel",
	},
	{
		name: "each queue of sends has the same epoch", promise: "next",
		file: "actors/repository/send.go",
		old:  "Next: 1, Epoch: m.index,", new: "Next: 1, Epoch: 1,",
		pkg: "actors/repository", test: "TestEffectsAgainstModel",
	},
	{
		name: "a restored queue of sends keeps its epoch", promise: "next",
		file: "actors/repository/send.go",
		old:  "q.NewEpochAt = q.Next", new: "q.NewEpochAt = 0",
		pkg: "actors/repository", test: "TestSendAfterARestoreIsNoDuplicate",
	},
	{
		name: "a call's id is forgotten before its result", promise: "result",
		file: "actors/repository/worker_result.go",
		old:  "m.extendID(r.ID, x.ID, seq, record.FingerprintOf(x.ContentCRC, x.Kind), x.Origin, until)", new: "m.extendID(r.ID, x.ID, seq, record.FingerprintOf(x.ContentCRC, x.Kind), x.Origin, m.state.LogTimeMs)",
		pkg: "actors/repository", test: "TestResultKeepsItsID",
	},
}
