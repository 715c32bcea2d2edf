package forecast

const (
	// fitDecay fades out old samples, so that the weights depend mostly on the last week.
	fitDecay = 1 - 1.0/(days*day)
	// missDecay fades out old errors, so that the typical error depends mostly on the last hour.
	missDecay = 1 - 1.0/hour
	// ridge is the regularization of ridge regression. It keeps the weights finite when two inputs are identical.
	ridge = 0.001
)

// fit learns the signals' weights for one forecast distance, by least squares. Each sample is weighted by the inverse
// of its forecast error. This minimizes absolute instead of squared errors, so a single burst does not dominate.
type fit struct {
	// Products holds, for each pair of signals, the decaying sum of their products. It stores the lower triangle of that matrix, row by row.
	Products [signalCount * (signalCount + 1) / 2]float32
	// Targets is the right-hand side of the normal equations: for each input, a decaying sum of the input times the change that followed.
	Targets     [signalCount]float32
	TypicalMiss float32
}

// add records one sample: the signals, the change that followed them, and the forecast's error.
func (f *fit) add(x signals, change, miss float64) {
	f.TypicalMiss = f.TypicalMiss*missDecay + float32(miss)*(1-missDecay)
	if x == (signals{}) {
		return
	}
	weight, at := 1/(miss+0.3*float64(f.TypicalMiss)+minValue), 0
	for i := range x {
		for j := range i + 1 {
			f.Products[at] = f.Products[at]*fitDecay + float32(weight*x[i]*x[j])
			at++
		}
		f.Targets[i] = f.Targets[i]*fitDecay + float32(weight*x[i]*change)
	}
}

// predict returns the expected change of the series for the given signals.
func (f *fit) predict(x signals) (change float64) {
	if x == (signals{}) {
		return 0
	}
	for i, weight := range f.weights() {
		change += weight * x[i]
	}
	return change
}

// weights solves the normal equations by Gauss-Jordan elimination. They are positive definite, so no row is swapped.
func (f *fit) weights() (weights signals) {
	var rows [signalCount][signalCount + 1]float64
	at := 0
	for i := range rows {
		for j := range i + 1 {
			rows[i][j], rows[j][i] = float64(f.Products[at]), float64(f.Products[at])
			at++
		}
		rows[i][i], rows[i][signalCount] = rows[i][i]*(1+ridge)+minValue, float64(f.Targets[i])
	}
	for i := range rows {
		for k := range rows {
			if k == i {
				continue
			}
			factor := rows[k][i] / rows[i][i]
			for j := i; j <= signalCount; j++ {
				rows[k][j] -= factor * rows[i][j]
			}
		}
	}
	for i := range weights {
		weights[i] = rows[i][signalCount] / rows[i][i]
	}
	return weights
}
