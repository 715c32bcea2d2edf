package schedule

import (
	"strconv"
	"strings"
)

// Normalize returns the stored form of a cron expression. It uses single spaces, and removes steps that span their
// whole range. For example, "*/60 * * * *" becomes "0 * * * *", which nodes of all versions can parse. A larger
// step, such as */90 for minutes, has no equivalent. It stays unchanged, so that Parse refuses it.
func Normalize(expression string) string {
	fields := strings.Fields(expression)
	if len(fields) != 5 || len(expression) > MaxCronBytes {
		return strings.Join(fields, " ")
	}
	for i, f := range []struct{ first, size int }{{0, 60}, {0, 24}, {1, 31}, {1, 12}, {0, 7}} {
		items := strings.Split(fields[i], ",")
		for j, item := range items {
			span, text, _ := strings.Cut(item, "/")
			if step, _ := strconv.Atoi(text); step < 2 || step > f.size || !spansItsRange(i, item) {
				continue
			}
			switch items[j], _, _ = strings.Cut(span, "-"); {
			case items[j] != "*" && items[j] != "?":
			case i == 2 && fields[4] != "*": // keep the star, because without it cron matches the day of the month OR the weekday
				items[j] = item
			default:
				items[j] = strconv.Itoa(f.first)
			}
		}
		fields[i] = strings.Join(items, ",")
	}
	return strings.Join(fields, " ")
}

// spansItsRange reports whether the only fault in an item of a cron field is a step that is at least as large as the item's range.
func spansItsRange(field int, item string) bool {
	alone := []string{"*", "*", "*", "*", "*"}
	alone[field] = item
	_, err := parser().Parse(strings.Join(alone, " "))
	return isLargeStep(err)
}

func isLargeStep(err error) bool {
	return err != nil && strings.Contains(err.Error(), "must be less than range size") // match the text, because the library has no sentinel error
}
