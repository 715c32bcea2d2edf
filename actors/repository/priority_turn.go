package repository

// priorityTurns is the length of the cycle in which a lane's priorities take turns. If all three
// have packets, 16 of 21 grants are high, 4 normal and 1 low. A group shares its lanes among the
// priorities in the same ratio.
const priorityTurns = 21

// preferredRank returns the priority that is served first at a turn of the cycle.
func preferredRank(turn byte) Rank {
	switch {
	case turn == priorityTurns-1:
		return RankLow
	case turn%5 == 4:
		return RankNormal
	}
	return RankHigh
}

// rankOrder returns the order in which a grant tries the lane's priorities, and whether more than
// one has packets. With inTurn, the current turn's priority is first. Otherwise a repository that
// always has high-priority packets would starve its low ones.
func (l *lane) rankOrder(r *repo, inTurn bool) (order [Ranks]Rank, mixed bool) {
	order, waiting := [Ranks]Rank{RankHigh, RankNormal, RankLow}, 0
	for _, rank := range order {
		if hasWaiting(r, l, rank) {
			waiting++
		}
	}
	if mixed = waiting > 1; mixed && inTurn {
		for i := preferredRank(l.priorityTurn); i > 0; i-- {
			order[i], order[i-1] = order[i-1], order[i]
		}
	}
	return order, mixed
}

// advanceTurn counts a grant. A grant that was not in turn restarts the cycle.
func (l *lane) advanceTurn(inTurn bool) {
	if !inTurn {
		l.priorityTurn = 0
		return
	}
	l.priorityTurn = (l.priorityTurn + 1) % priorityTurns
}
