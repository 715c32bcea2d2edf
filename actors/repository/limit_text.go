package repository

import (
	"strconv"
	"time"

	"github.com/waystation/waystation/internal/protocol/apijson"
)

// FormatLimit returns the windows of one limit as users write them, such as "50/m,1000/d", or "4" for packets in flight.
// It returns "" if there is no limit.
func FormatLimit(kind Resource, list []Limit) string {
	var windows []apijson.Window
	for _, x := range list {
		if kind == ResourceSlots {
			return strconv.FormatUint(x.Most, 10)
		}
		windows = append(windows, apijson.Window{N: uint32(x.Most), Period: time.Duration(x.Period) * time.Millisecond})
	}
	return apijson.FormatWindows(windows)
}
