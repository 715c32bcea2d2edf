// Package forecast predicts the next ten minutes of a series that has one value a minute. It is a core: it has
// no clock, and the same values always give the same forecast.
//
// The forecast is the newest value plus a correction. The correction is a weighted sum of a few signals (signals.go): how the newest value
// differs from the means of the last minutes, which covers noise and trend, and how the series continued an hour ago and on each of the
// last seven days. Each minute ahead has its own weights, which are learned from the series itself (fit.go). The correction is applied
// only while it has been more accurate than the uncorrected value. So if a series has no pattern, the forecast repeats the newest value.
//
// ADR 0047 has the designs that were rejected. The program in ../evaluate scores the forecast on any series.
package forecast
