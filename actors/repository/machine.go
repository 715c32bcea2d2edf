package repository

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/waystation/waystation/internal/invariant"
	"github.com/waystation/waystation/messages/envelope"
)

// Options of a Machine. They change what it costs, never what it decides.
type Options struct {
	// CachedRepositories bounds the repositories kept in memory; 0: 16,384.
	CachedRepositories int
	// CachedBytes bounds what these take, about, with what is known of their
	// producers, lanes and waiting packets; 0: 512 for each of CachedRepositories.
	CachedBytes int
	// ShelfBytes bounds the records of repositories that are kept beside those; 0: 256 for each of
	// CachedRepositories.
	ShelfBytes int
	// FilterBytes bounds the filters that spare reads for ids and repositories nobody has seen, two
	// bytes each; 0: 64 MiB.
	FilterBytes int
}

// partitionStats is the partition's record of itself, written with every entry that
// changes it.
type partitionStats struct {
	retained   [Ranks]uint64
	accepted   [Ranks]uint64 // packets that were ever accepted
	bytes      uint64
	nextBucket uint32
	// sweptMs is the place in the age index at which a sweep by bytes goes on: all that lies before it has
	// to stay for now.
	sweptMs int64
}

// Machine is one partition's replicated state machine. It is not safe for
// concurrent use, has no goroutine and no clock, and keeps nothing that the state
// does not have: what it caches, it can read again.
type Machine struct {
	partition PartitionID
	state     Reader

	cfg           Config
	groups        []*group // by id
	deletedGroups []*group // deleted, and not removed yet; oldest first
	fences        map[string]fence
	fencesByAge   []fenceByAge  // oldest first
	buckets       []dedupBucket // oldest first
	stats         partitionStats
	logTimeMs     int64
	applied       uint64
	spilled       uint64
	spillSurvey   spillSurvey // of what may be spilled
	// timeFloors are, for the indexes by time, times before which they have nothing. 0 is always right.
	timeFloors   [tableCount]int64
	parkingFloor scanFloor // of the table of lanes that are being parked
	laggards     laggardHints
	repos        *repoCache
	repoFilter   keyFilter // of the repositories that have a record
	lastProducer string    // the name that was kept last

	lastWorker *Worker // of the last grant

	maxFilterBytes int // see Options

	cacheMissing bool // some that was published last was for repositories that were not in the cache, and had no room there

	delayedIDs []delayedID // only where invariant.DedupApart is planted

	// Of the entry that is being applied:
	index         uint64
	eff           *Effects
	applying      bool // eff is of an entry, not of a spill
	statsDirty    bool
	removedGroups []GroupID // groups of which nothing is left since this entry
	touched       []touchedRecord
	publishGroups publishGroups
	manifest      []byte
	ageNames      []byte // repositories that enter the age index now
	ageRecords    uint32 // records of the age index that it has added

	// Memory that is used again:
	newRuns        [Ranks]run
	advanced       []advancedProducer
	picked         []GrantedItem
	scratchRuns    runCache // of the walk that is under way
	scratchOwner   runOwner
	readAheadNames []string
	sweepRuns      runCache // of the sweep around it
	probedRun      run      // of the search for where a lane begins
	peekedRepo     repo
	lastSpilledRun spilledRun // that was read last
	kbuf, vbuf     []byte
	lower, upper   []byte
}

// New loads the partition's settings, groups and clock from its state.
func New(p PartitionID, r Reader, opt Options) (*Machine, error) {
	if opt.CachedRepositories <= 0 {
		opt.CachedRepositories = 16_384
	}
	if opt.CachedBytes <= 0 {
		opt.CachedBytes = 512 * opt.CachedRepositories
	}
	if opt.ShelfBytes <= 0 {
		opt.ShelfBytes = 256 * opt.CachedRepositories
	}
	if opt.FilterBytes <= 0 {
		opt.FilterBytes = 64 << 20
	}
	m := &Machine{
		partition: p, state: r, cfg: DefaultConfig(), fences: map[string]fence{}, maxFilterBytes: opt.FilterBytes,
		repos: newRepoCache(opt.CachedRepositories, opt.CachedBytes, opt.ShelfBytes),
	}
	m.cfg.Version = 0      // so that the first command sets it
	m.cfg.FeatureLevel = 1 // until then a node of an older build may apply the same entries
	for _, load := range []func() error{m.loadMeta, m.loadFences, m.loadGroups, m.initRepoFilter} {
		if err := load(); err != nil {
			return nil, fmt.Errorf("load partition %d: %w", p, err)
		}
	}
	return m, nil
}

func (m *Machine) loadMeta() error {
	if v, ok, err := m.state.Get(m.keyMeta(metaApplied)); err != nil {
		return err
	} else if ok {
		if m.applied, err = DecodeUint(v); err != nil {
			return &CorruptError{cloneKey(m.kbuf), err.Error()}
		}
	}
	if v, ok, err := m.state.Get(m.keyMeta(metaSpilled)); err != nil {
		return err
	} else if ok {
		if m.spilled, err = DecodeUint(v); err != nil {
			return &CorruptError{cloneKey(m.kbuf), err.Error()}
		}
	}
	if v, ok, err := m.state.Get(m.keyMeta(metaConfig)); err != nil {
		return err
	} else if ok {
		if err := m.cfg.Decode(v); err != nil {
			return &CorruptError{cloneKey(m.kbuf), err.Error()}
		}
	}
	v, ok, err := m.state.Get(m.keyMeta(metaStats))
	if err != nil || !ok {
		return err
	}
	if err := m.decodeStats(v); err != nil {
		return &CorruptError{cloneKey(m.kbuf), err.Error()}
	}
	return nil
}

func (m *Machine) appendStats(b []byte) []byte {
	b = append(b, version1)
	b = binary.AppendUvarint(b, uint64(m.logTimeMs))
	for _, n := range m.stats.retained {
		b = binary.AppendUvarint(b, n)
	}
	b = binary.AppendUvarint(b, m.stats.bytes)
	b = binary.AppendUvarint(b, uint64(m.stats.nextBucket))
	b = binary.AppendUvarint(b, uint64(len(m.buckets)))
	for i := range m.buckets {
		b = binary.AppendUvarint(b, uint64(m.buckets[i].id))
		b = binary.AppendUvarint(b, uint64(m.buckets[i].startMs))
		b = binary.AppendUvarint(b, uint64(m.buckets[i].endMs))
		b = binary.AppendUvarint(b, uint64(m.buckets[i].untilMs))
	}
	b = binary.AppendUvarint(b, uint64(m.stats.sweptMs))
	for _, n := range m.stats.accepted {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func (m *Machine) decodeStats(b []byte) error {
	d := decoder{b: b}
	if v := d.byte(); d.err == nil && v != version1 {
		return fmt.Errorf("unknown version %d", v)
	}
	m.logTimeMs = int64(d.uvarint())
	for i := range m.stats.retained {
		m.stats.retained[i] = d.uvarint()
	}
	m.stats.bytes, m.stats.nextBucket = d.uvarint(), uint32(d.uvarint())
	for n := d.uvarint(); n > 0 && d.err == nil; n-- {
		m.buckets = append(m.buckets, dedupBucket{
			id: uint32(d.uvarint()), startMs: int64(d.uvarint()), endMs: int64(d.uvarint()), untilMs: int64(d.uvarint()),
			keyFilter: keyFilter{bloom: newBloom(0)},
		})
	}
	m.stats.sweptMs = int64(d.uvarint())
	for i := range m.stats.accepted {
		m.stats.accepted[i] = d.uvarint()
	}
	return d.err
}

func (m *Machine) loadFences() error {
	prefix := bytes.Clone(m.keyMeta(metaFence))
	var failed error
	err := m.state.Scan(prefix, prefixEnd(prefix), func(k, v []byte) bool {
		d := decoder{b: v}
		f := fence{epoch: d.uvarint(), atMs: int64(d.uvarint())}
		if d.err != nil {
			failed = &CorruptError{bytes.Clone(k), d.err.Error()}
			return false
		}
		m.rememberFence(string(k[len(prefix):]), f)
		return true
	})
	if failed != nil {
		return failed
	}
	return err
}

func (m *Machine) loadGroups() error {
	prefix := bytes.Clone(m.key(tableGroup))
	var failed error
	err := m.state.Scan(prefix, prefixEnd(prefix), func(k, v []byte) bool {
		g := &group{}
		if err := g.decode(v); err != nil {
			failed = &CorruptError{bytes.Clone(k), err.Error()}
			return false
		}
		if g.removal.since != 0 {
			m.deletedGroups = append(m.deletedGroups, g)
		} else {
			m.groups = append(m.groups, g)
		}
		return true
	})
	slices.SortStableFunc(m.deletedGroups, func(a, b *group) int { return cmp.Compare(a.removal.since, b.removal.since) })
	if failed != nil {
		return failed
	}
	return err
}

// Apply decides what the committed entry at index does. eff gets the writes, the
// applied index among them, to be made in one atomic batch before the next call;
// and the results. An error means that this replica must stop: it is never
// skipped. The entry's bytes are not kept.
func (m *Machine) Apply(index, term uint64, data []byte, eff *Effects) error {
	if m.applied != 0 && index != m.applied+1 {
		return fmt.Errorf("apply entry %d: the last one was %d", index, m.applied)
	}
	m.index, m.eff, m.manifest, m.removedGroups = index, eff, m.manifest[:0], m.removedGroups[:0]
	m.ageNames, m.ageRecords = m.ageNames[:0], 0
	m.applying = true
	defer func() { m.eff, m.applying, m.scratchOwner = nil, false, runOwner{} }()
	if invariant.Broken(invariant.DedupApart) {
		m.rememberDelayed()
	}
	if len(data) > 0 {
		if err := m.applyEntry(term, data); err != nil {
			return fmt.Errorf("apply entry %d: %w", index, err)
		}
	}
	if err := m.storeTouched(); err != nil {
		return fmt.Errorf("apply entry %d: %w", index, err)
	}
	if len(m.manifest) > 0 {
		eff.setNew(m.keyManifest(index), m.manifest)
	}
	m.flushAgeIndex()
	m.storeGroupsAndStats()
	eff.Results.Awake = m.Awake()
	m.applied = index
	eff.set(m.keyMeta(metaApplied), binary.BigEndian.AppendUint64(m.vbuf[:0], index))
	m.repos.trim()
	return nil
}

func (m *Machine) applyEntry(term uint64, data []byte) error {
	env, _, err := envelope.Parse(data)
	if err != nil {
		return err
	}
	if env.Term != term { // it was meant for a leadership that is over
		m.eff.Results.Void = true
		return nil
	}
	if env.TimeMs > m.logTimeMs {
		m.logTimeMs, m.statsDirty = env.TimeMs, true
	}
	return eachCommand(data, m.applyCommand)
}

func (m *Machine) applyCommand(kind byte, body []byte, off int) error {
	switch kind {
	case cmdPublish:
		return m.applyPublish(body, off)
	case cmdGrant, cmdGrantInTurn:
		return m.applyGrant(body, kind == cmdGrantInTurn)
	case cmdSettle:
		return m.applySettle(body)
	case cmdExpire, cmdSweep, cmdHousekeep, cmdPark, cmdRemove:
		return m.applyMaintenance(kind, body)
	case cmdConfigure:
		return m.applyConfigure(body)
	case cmdSetGroup:
		return m.applySetGroup(body)
	case cmdDropGroup:
		return m.applyDropGroup(body)
	case cmdBackfill:
		return m.applyBackfill(body)
	case cmdDormant:
		return m.applyDormant(body)
	case cmdFence:
		return m.applyFence(body)
	case cmdDeadLetters:
		return m.applyDeadLetters(body)
	}
	return fmt.Errorf("command %d is unknown: this node is older than the cluster, upgrade it", kind)
}

func (m *Machine) applyMaintenance(kind byte, body []byte) error {
	d := decoder{b: body}
	limit := d.limit()
	if d.err != nil {
		return fmt.Errorf("decode limit: %w", d.err)
	}
	switch kind {
	case cmdExpire:
		return m.applyExpire(limit)
	case cmdSweep:
		return m.applySweep(limit)
	case cmdPark:
		return m.applyPark(limit)
	case cmdRemove:
		return m.applyRemove(limit)
	}
	return m.applyHousekeep(limit)
}

// storeGroupsAndStats writes what the entry changed of the partition's own records.
func (m *Machine) storeGroupsAndStats() {
	for _, list := range [][]*group{m.groups, m.deletedGroups} {
		for _, g := range list {
			if g.dirty {
				g.dirty = false
				m.vbuf = g.append(m.vbuf[:0])
				m.eff.set(m.keyGroup(g.cfg.ID), m.vbuf)
			}
		}
	}
	if m.statsDirty {
		m.statsDirty = false
		m.vbuf = m.appendStats(m.vbuf[:0])
		m.eff.set(m.keyMeta(metaStats), m.vbuf)
	}
}

func (m *Machine) applyConfigure(body []byte) error {
	var c Config
	if err := c.Decode(body); err != nil {
		return err
	}
	if c.Version <= m.cfg.Version {
		return nil
	}
	former := !m.levelCorrected()
	m.cfg = c
	if former && m.levelCorrected() {
		m.scheduleUnblocking()
	}
	m.vbuf = c.Append(m.vbuf[:0])
	m.eff.set(m.keyMeta(metaConfig), m.vbuf)
	return nil
}

// DecodeUint reads the applied index, or the spilled one.
func DecodeUint(v []byte) (uint64, error) {
	if len(v) != 8 {
		return 0, fmt.Errorf("index of %d bytes", len(v))
	}
	return binary.BigEndian.Uint64(v), nil
}
