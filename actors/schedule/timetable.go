// Package schedule decides when a schedule publishes. [Parse] turns a cron expression and a time zone
// into a [Timetable], whose methods are pure: they take the current time as an argument.
//
// The cron library parses expressions and searches the calendar, always in UTC. This package maps
// the resulting wall-clock readings to instants, because the rules for daylight saving are part of
// the product and must not change with the library's version.
package schedule

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"
)

const (
	// MaxCronBytes limits a cron expression.
	MaxCronBytes = 512
	// searchYears exceeds the longest pause of an expression: 29 February on one day of the week.
	searchYears = 50
	allHours    = 1<<24 - 1
	cronHint    = "want minute, hour, day of the month, month and day of the week, as in \"0 2 * * *\""
)

// Timetable is the set of times at which a schedule publishes. It is immutable.
type Timetable struct {
	spec *cron.SpecSchedule
	zone *time.Location
}

// Parse reads a cron expression of five fields, or a shorthand such as @daily. It refuses an
// expression that never matches.
func Parse(expression string, zone *time.Location) (*Timetable, error) {
	spec, err := parseSpec(Normalize(expression))
	if err != nil {
		return nil, fmt.Errorf("%.70q: %w", expression, err)
	}
	return &Timetable{spec, zone}, nil
}

func parseSpec(expression string) (*cron.SpecSchedule, error) {
	switch fields := len(strings.Fields(expression)); {
	case len(expression) > MaxCronBytes:
		return nil, fmt.Errorf("is longer than %d bytes: use ranges and steps", MaxCronBytes)
	case strings.Contains(expression, "TZ="):
		return nil, errors.New("names a time zone: give the zone in its own setting")
	case fields != 5 && (fields != 1 || expression[0] != '@'):
		return nil, fmt.Errorf("has %d fields: %s", fields, cronHint)
	}
	parsed, err := parser().Parse(expression)
	if isLargeStep(err) {
		return nil, errors.New("has a step that is too large, because steps start again in each hour, day, month or year: " +
			`for every 2 hours write "0 */2 * * *", and for other intervals list the times`)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %s", causeOf(err), cronHint)
	}
	spec, ok := parsed.(*cron.SpecSchedule)
	if !ok {
		return nil, errors.New("has no fixed times: " + cronHint)
	}
	spec.Location, spec.MaxSearchYears = time.UTC, searchYears
	if spec.Next(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)).IsZero() {
		return nil, errors.New("never matches: choose a day that the month has")
	}
	return spec, nil
}

// parser returns a parser that follows the rules of Vixie cron.
func parser() cron.Parser {
	return cron.MustNewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor | cron.DowOrDom | cron.StepWildcard)
}

// causeOf returns an error of the library without the names of its functions and options.
func causeOf(err error) string {
	if number, ok := errors.AsType[*strconv.NumError](err); ok {
		return fmt.Sprintf("%q is neither a number nor a name of this field", number.Num)
	}
	if strings.Contains(err.Error(), "option") {
		return "L, W, H and # are not supported"
	}
	return err.Error()
}

// Time is one time of a schedule.
type Time struct {
	// AtMs is the instant, in Unix milliseconds; 0: none.
	AtMs int64
	// Local is the wall-clock reading and its zone, such as "2027-03-28T02:00 Europe/Berlin". Nodes
	// with different zone data compute different instants for one reading, and recognise it by this
	// text. It is empty for a schedule that runs in every hour.
	Local string
}

const localLayout = "2006-01-02T15:04"

// follows reports whether t is a later time of the schedule than last.
func (t Time) follows(last Time) bool {
	const n = len(localLayout)
	sameZone := len(t.Local) > n && len(last.Local) > n && t.Local[n:] == last.Local[n:]
	return t.AtMs > last.AtMs && (!sameZone || t.Local > last.Local)
}

// Next returns the first time after afterMs that follows last, the last published time.
func (t *Timetable) Next(last Time, afterMs int64) Time {
	next := t.after(max(afterMs, last.AtMs))
	for next.AtMs != 0 && !next.follows(last) {
		next = t.after(next.AtMs)
	}
	return next
}

func (t *Timetable) after(ms int64) Time {
	if t.spec.Hour&allHours == allHours {
		return t.afterInRealTime(time.UnixMilli(ms))
	}
	from := time.UnixMilli(ms)
	offset, _ := t.period(from)
	for wall := t.spec.Next(from.Add(offset).UTC()); !wall.IsZero(); wall = t.spec.Next(wall) {
		if at := t.firstInstant(wall); at.After(from) {
			return Time{at.UnixMilli(), wall.Format(localLayout) + " " + t.zone.String()}
		}
	}
	return Time{}
}

// afterInRealTime returns the first instant after from at which the clock shows a matching reading.
// A skipped hour has no such instant, and a repeated hour has each one twice.
func (t *Timetable) afterInRealTime(from time.Time) Time {
	for offset, end := t.period(from); ; offset, end = t.period(end) {
		wall := t.spec.Next(from.Add(offset).UTC())
		if wall.IsZero() {
			return Time{}
		}
		if at := wall.Add(-offset); end.IsZero() || at.Before(end) {
			return Time{AtMs: at.UnixMilli()}
		}
		from = end.Add(-time.Millisecond)
	}
}

// firstInstant returns the first instant at which the clock shows wall or a later reading. That is
// the end of the gap for a skipped reading, and the first pass for a repeated one.
func (t *Timetable) firstInstant(wall time.Time) time.Time {
	for start := wall.Add(-24 * time.Hour); ; {
		offset, end := t.period(start)
		switch at := wall.Add(-offset); {
		case at.Before(start):
			return start
		case end.IsZero() || at.Before(end):
			return at
		}
		start = end
	}
}

// period returns the zone's offset at an instant, and a later instant until which the offset holds.
// end is zero if the offset never changes again.
func (t *Timetable) period(at time.Time) (offset time.Duration, end time.Time) {
	at = at.In(t.zone)
	_, seconds := at.Zone()
	if _, end = at.ZoneBounds(); !end.IsZero() && !end.After(at) {
		end = at.Add(time.Hour) // package time ends a leap year's last period one day early
	}
	return time.Duration(seconds) * time.Second, end
}
