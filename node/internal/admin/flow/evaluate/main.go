// Command evaluate scores the forecast on series of counts:
//
//	go run ./node/internal/admin/flow/evaluate FILE.csv...
//
// A file has one row a minute, with the count in its last column, and may start with a header. An empty count is a
// gap. The first seven days train the model. Only the forecasts for the later days are scored.
package main

import (
	"encoding/csv"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"

	"github.com/waystation/waystation/node/internal/admin/flow/forecast"
)

const (
	learnMinutes = 7 * 24 * 60
	// meanDemand is the mean to which the counts are scaled, so that they are in the range of a group's demand.
	meanDemand = 100
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: evaluate FILE.csv...")
		os.Exit(2)
	}
	fmt.Println("each minute  tenth minute  mean of ten  against the last ten")
	for _, path := range os.Args[1:] {
		series, err := read(path)
		if err != nil {
			fmt.Fprintf(os.Stderr, "read %s: %v\n", path, err)
			os.Exit(1)
		}
		s := forecast.Evaluate(series, learnMinutes)
		fmt.Printf("%11.3f  %12.3f  %11.3f  %20.3f  %s\n", s.EachMinute, s.LastMinute, s.Mean, s.AgainstMean, path)
	}
}

func read(path string) (series []float64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	rows, err := csv.NewReader(f).ReadAll()
	if err != nil {
		return nil, err
	}
	sum := 0.0
	for i, row := range rows {
		text := strings.TrimSpace(row[len(row)-1])
		count, err := strconv.ParseFloat(text, 64)
		switch {
		case text == "":
			series = append(series, math.NaN())
		case err == nil && count >= 0 && !math.IsInf(count, 0):
			series, sum = append(series, count), sum+count
		case i > 0:
			return nil, fmt.Errorf("row %d: %.40q is not a count", i+1, text)
		}
	}
	if len(series) <= learnMinutes+forecast.Horizon || sum == 0 {
		return nil, fmt.Errorf("it has %d minutes and the sum %g: want more than seven days with some load", len(series), sum)
	}
	for i := range series {
		series[i] *= meanDemand * float64(len(series)) / sum
	}
	return series, nil
}
