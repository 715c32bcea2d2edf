// Package alarm wakes goroutines at precise times.
//
// In an idle process, Go's timers are up to 2 ms late: the network poller waits in whole
// milliseconds, and the timer slack that package host sets adds another one. On Linux an [Alarm] is
// a timerfd (alarm_linux.go), which wakes the poller directly and is about 0.05 ms late. On other
// systems it is a Go timer.
package alarm
