package sim

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// action is an effect of a managed run's features. The oracle counts effects, not attempts, so a change
// that leaves a feature without work is noticed.
type action uint8

const (
	levelRaised action = iota
	raisedAmidFaults
	namespaceDeleted
	grantedInNamespace
	grantedByRepo
	grantedByKind
	foundByNewGroup
	kindRead
	grantPaused
	purged
	sparedByPurge
	soughtForward
	soughtBack
	grantedAgain
	markRepeated
	revokedByMark
	packetRedriven
	keptEnded
	packetEvicted
	packetExpired
	packetCancelled
	cancelledDelayed
	revokedByCancel
	cancelledTooLate
	packetErased
	resentWithdrawn
	resentWaiting
	schedulePublished
	scheduleMissed
	scheduleRefused
	scheduleOutdated
	packetSuperseded
	supersededLater
	revokedBySuccessor
	grantedReplacing
	debounceCut
	cancelledInGroup
	rateReached
	budgetReached
	slotsReached
	limitShared
	costCorrected
	tooCostly
	leaseRecharged
	holdStarted
	holdSpread
	trialGranted
	outputRefused
	outputResumed
	outputRestarted
	nextPublished
	nextRefused
	repoForgotten
	repoFinished
	waitEnded
	lanePromoted
	leaseGrown
	grantedAhead
	furtherWindowReached
	sharedLimitReached
	formerMemberCounted
	tenantLimitReached
	grantScheduled
	loanScheduled
	runSplit
	partitionSplit
	sealedAmidFaults
	splitAmidFaults
	splitMetFault
	splitMetCrash
	splitMetLoss
	splitMetSnapshot
	splitMetMove
	childrenCaughtUp
	childrenOutdated
	childrenBuiltLate
	crashedAtBirth
	childWiped
	sealInstalled
	voidAfterSeal
	missedTwoSplits
	leaseInherited
	chargeInherited
	loanCleared
	doneLate
	deletedOnExpiry
	answerCut
	takenBack
	takenBackInherited
	returnStored
	leaseSkipped
	attemptCounted
	refundedAfterSplit
	balancedAfterSplit
	stateChanged
	effectsIgnored
	timerFired
	fireIgnored
	timerCancelled
	timerWithdrawn
	sendArrived
	sendCrossed
	sendRepeated
	sendRefused
	actionCount
)

var actionNames = [actionCount]string{
	levelRaised:        "partitions raised from a released level",
	raisedAmidFaults:   "partitions raised before the faults ended",
	namespaceDeleted:   "namespaces dropped by a partition",
	grantedInNamespace: "packets granted in a second namespace",
	grantedByRepo:      "packets granted through a filter by repository",
	grantedByKind:      "packets granted through a filter by kind",
	foundByNewGroup:    "stored packets found by a new group with a filter",
	kindRead:           "payloads read for their kind",
	grantPaused:        "grants refused during a pause",
	purged:             "packets purged",
	sparedByPurge:      "packets accepted between a purge's count and its mark",
	soughtForward:      "packets passed by a seek",
	soughtBack:         "packets that waited again after a seek",
	grantedAgain:       "packets granted again after a seek",
	markRepeated:       "repeated seeks and purges ignored",
	revokedByMark:      "leases revoked by a seek or purge",
	packetRedriven:     "dead letters redriven",
	keptEnded:          "kept packets deleted in time",
	packetEvicted:      "packets evicted",
	packetExpired:      "packets ended by retention or time to live",
	packetCancelled:    "packets cancelled",
	cancelledDelayed:   "delayed packets cancelled",
	revokedByCancel:    "leases revoked by a cancel",
	cancelledTooLate:   "cancels that came too late",
	packetErased:       "packets erased",
	resentWithdrawn:    "resends of cancelled packets found to be duplicates",
	resentWaiting:      "resends of waiting packets found after the dedup window",
	schedulePublished:  "scheduled packets published",
	scheduleMissed:     "scheduled packets that followed missed times",
	scheduleRefused:    "scheduled packets refused",
	scheduleOutdated:   "scheduled packets of an outdated revision",
	packetSuperseded:   "packets superseded",
	supersededLater:    "packets superseded after their attempt or a walk",
	revokedBySuccessor: "leases revoked by a successor",
	grantedReplacing:   "packets granted in place of others",
	debounceCut:        "debounces ended by their bound",
	cancelledInGroup:   "packets cancelled in one group",
	rateReached:        "grants that used up a rate limit",
	budgetReached:      "grants that used up a budget",
	slotsReached:       "grants that took the last slot",
	limitShared:        "grants in a window with those of another partition",
	costCorrected:      "costs corrected by a settlement",
	tooCostly:          "packets that cost more than a whole budget",
	leaseRecharged:     "redelivered leases charged anew",
	holdStarted:        "holds started",
	holdSpread:         "holds that reached another partition in time",
	trialGranted:       "first trials after a hold",
	outputRefused:      "writes of output under a stale lease",
	outputResumed:      "reads of output from an offset",
	outputRestarted:    "readers that started over with a new attempt",
	nextPublished:      "next packets published",
	nextRefused:        "next packets of settlements without effect",
	repoForgotten:      "unordered packets forgotten",
	repoFinished:       "unordered packets finished",
	waitEnded:          "waits ended by an operator",
	lanePromoted:       "lanes promoted",
	leaseGrown:         "additions to an open lease",
	grantedAhead:       "grants ahead that found their lease ended, and started the next",

	furtherWindowReached: "grants that used up a further window",
	sharedLimitReached:   "grants that used up a shared limit together with another group",
	formerMemberCounted:  "grants in a window with those of a former member",
	grantScheduled:       "grants chosen by the real scheduler",
	loanScheduled:        "loans to another partition decided by the real scheduler",
	tenantLimitReached:   "grants that used up a tenant's limit",

	runSplit:          "seeds that split a partition",
	partitionSplit:    "splits",
	sealedAmidFaults:  "splits sealed before the faults ended",
	splitAmidFaults:   "splits finished before the faults ended",
	splitMetFault:     "splits that met a crash or a lost message, between the seal and the end of the parent",
	splitMetCrash:     "splits that met a crash",
	splitMetLoss:      "splits that met a lost message or a cut link",
	splitMetSnapshot:  "splits that met a snapshot",
	splitMetMove:      "splits that met a move",
	childrenCaughtUp:  "rounds in which children caught up",
	childrenOutdated:  "children deleted after an erase or a snapshot",
	childrenBuiltLate: "children built only after the seal",
	crashedAtBirth:    "crashes between the steps that start children",
	childWiped:        "unfinished children deleted at a start",
	sealInstalled:     "seals that arrived in a snapshot",
	voidAfterSeal:     "entries ignored after a seal",
	missedTwoSplits:   "nodes that were down during two splits",
	leaseInherited:    "leases that were open at a seal",
	chargeInherited:   "charges from before a split that counted for another partition's grant",
	loanCleared:       "commands that cleared the loan of a split partition",

	doneLate:           "packets done after their lease had ended",
	deletedOnExpiry:    "packets that expired without a dead letter",
	answerCut:          "answers with room for only a part of a lease",
	takenBack:          "calls that took a lease back",
	takenBackInherited: "calls that took back a lease of an earlier leader",
	returnStored:       "packets given up while earlier ones were unsettled",
	leaseSkipped:       "hours that passed because a worker held a lease",
	attemptCounted:     "packets granted after a failed attempt",
	refundedAfterSplit: "charges corrected in a child of their partition",
	balancedAfterSplit: "limits that balanced exactly with a charge from before a split",

	stateChanged:   "packets that changed a state",
	effectsIgnored: "settlements with effects under a stale token",
	timerFired:     "timers fired",
	fireIgnored:    "fire commands that were early or outdated",
	timerCancelled: "pending timers cancelled or replaced",
	timerWithdrawn: "packets of fired timers withdrawn",
	sendArrived:    "sends that arrived",
	sendCrossed:    "sends that arrived from another partition",
	sendRepeated:   "sends that their target had already",
	sendRefused:    "sends refused by a full target",
}

// actions counts each action.
type actions [actionCount]int

func (w *world) count(a action, happened bool) {
	if happened {
		w.acted[a]++
	}
}

func (a *actions) add(b *actions) {
	for i := range a {
		a[i] += b[i]
	}
}

// parseActions reads what fmt prints for an actions.
func parseActions(text string) (a actions, err error) {
	fields := strings.Fields(strings.Trim(text, "[]"))
	if len(fields) != len(a) {
		return a, fmt.Errorf("parse actions %q: %d fields", text, len(fields))
	}
	for i := 0; i < len(a) && err == nil; i++ {
		a[i], err = strconv.Atoi(fields[i])
	}
	return a, err
}

// seedsForAllActions is the number of seeds in which every action must occur.
const seedsForAllActions = 1000

// report prints the counts of a run of many seeds, and fails if a feature never acted.
func (a *actions) report(t *testing.T, seeds int) {
	t.Helper()
	if *flipFlag || *zoneFlag && !*splitFlag {
		return // no seed was managed
	}
	for i, n := range a {
		fmt.Printf("%8d %s\n", n, actionNames[i])
		if n == 0 && seeds >= seedsForAllActions && !*splitFlag && !*statefulFlag && (!*costlyFlag || action(i) < stateChanged) {
			t.Errorf("%d seeds had no %s", seeds, actionNames[i])
		}
	}
}
