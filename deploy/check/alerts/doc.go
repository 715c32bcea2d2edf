// Package alerts evaluates the alert rules that the chart installs. It has only tests, which need promtool.
package alerts
