package repository

// priorityTurns is after how many grants the turns of a lane's priorities come round. Of
// 21 that find all three waiting, 16 are of the high priority, 4 of the normal one and
// 1 of the low one: the same shares as a group gives to its lanes.
const priorityTurns = 21

// preferredRank is the priority that a lane's turn is.
func preferredRank(turn byte) Rank {
	switch {
	case turn == priorityTurns-1:
		return RankLow
	case turn%5 == 4:
		return RankNormal
	}
	return RankHigh
}

// rankOrder are the lane's priorities in the order in which a grant looks for packets, and
// whether several have any. In turn, the one whose turn it is comes before the others:
// else a repository that always has packets of a high priority would never get to its
// low ones.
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

// advanceTurn counts a grant. One that needed no turn begins them anew.
func (l *lane) advanceTurn(inTurn bool) {
	if !inTurn {
		l.priorityTurn = 0
		return
	}
	l.priorityTurn = (l.priorityTurn + 1) % priorityTurns
}
