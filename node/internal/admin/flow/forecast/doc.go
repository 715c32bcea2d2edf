// Package forecast predicts the next ten minutes of a series that has one value per minute. The package is deterministic: it has no clock,
// and the same values always give the same forecast.
//
// The forecast is the newest value plus a correction. The correction is a weighted sum of a few signals (signals.go). Some signals compare
// the newest value with the means of the last minutes, to account for noise and trend. The others say how the series continued an hour ago
// and on each of the last seven days. Each of the ten minutes has its own weights, which are learned from the series itself (fit.go).
//
// The correction is applied only while it has been improving the accuracy. So if a series has no pattern, the forecast repeats the newest
// value. ADR 0047 describes the rejected designs. The program in ../evaluate scores the forecast on any series.
package forecast
