package repository

import "slices"

// Limits of one call of PlanSpill, besides surveyMaxRuns. Entries and packets may be very small, and
// each range costs a read of the state.
const (
	planMaxEntries = 128
	planMaxRanges  = 256
)

// PlanSpill calls need for each byte range that Spill would copy from the entries after Spilled(),
// in the order of the entries. It changes nothing. It stops at upTo, or earlier after about budget
// bytes or a limited number of entries, and returns the last entry that it has examined.
//
// A later Spill of these entries uses no byte outside the ranges.
func (m *Machine) PlanSpill(upTo uint64, budget int, need func(index uint64, from, to int)) (reached uint64, err error) {
	ranges := 0
	sp := spiller{m: m, plan: func(index uint64, from, to uint32) {
		budget, ranges = budget-int(to-from), ranges+1
		need(index, int(from), int(to))
	}}
	end := min(upTo, m.spilled+planMaxEntries)
	for reached = m.spilled; reached < end && budget > 0 && ranges < planMaxRanges && sp.runs < surveyMaxRuns; reached++ {
		sp.index = reached + 1
		if _, settled := slices.BinarySearch(m.spillSurvey.settled, sp.index); !settled {
			if err := sp.spillRuns(); err != nil {
				return 0, err
			}
		}
		if err := sp.spillPayloads(); err != nil {
			return 0, err
		}
	}
	return reached, nil
}
