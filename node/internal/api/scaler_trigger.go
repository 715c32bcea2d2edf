package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/option"
)

// The names in a trigger's metadata.
const (
	triggerGroup       = "group"
	triggerConcurrency = "concurrency"
	triggerNamespace   = "namespace"
	triggerForecast    = "forecast"
	triggerKey         = "key" // only with fromEnv
	// fromEnv ends the name of an entry for which KEDA has read a variable of the worker's container.
	fromEnv = "FromEnv"
)

// maxTriggerConcurrency is far above any real worker's, and keeps KEDA's arithmetic in thousandths exact.
const maxTriggerConcurrency = 1_000_000

// maxTriggerForecast is the longest forecast period that a trigger may request.
const maxTriggerForecast = 10 * time.Minute

// trigger is the metadata of a ScaledObject's trigger. It may contain a key: never log or quote it.
type trigger map[string]string

// value returns a setting that may also come from a variable. A secret's value often ends with a line break.
func (t trigger) value(name string) string {
	return cmp.Or(t[name], strings.TrimSpace(t[name+fromEnv]))
}

func (t trigger) group() string { return t.value(triggerGroup) }

func (t trigger) concurrency() (int64, error) {
	text := t.value(triggerConcurrency)
	if text == "" {
		return 0, refuse.Invalid(triggerConcurrency, `is missing in the trigger's metadata: set it to the --concurrency of one worker, as in concurrency: "16"`)
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 1 || n > maxTriggerConcurrency {
		return 0, refuse.Invalid(triggerConcurrency, fmt.Sprintf("must be a whole number from 1 to %d: set it to the --concurrency of one worker", maxTriggerConcurrency))
	}
	return n, nil
}

// forecast returns how far the scaler looks ahead, or 0.
func (t trigger) forecast() (time.Duration, error) {
	ahead, err := time.ParseDuration(cmp.Or(t.value(triggerForecast), "0"))
	if err != nil || ahead < 0 || ahead > maxTriggerForecast {
		return 0, refuse.Invalid(triggerForecast, `must be a duration of at most 10m: set it to the time that a new worker needs until it works, as in forecast: "5m"`)
	}
	return ahead, nil
}

// credentials implements credentialSource.
func (t trigger) credentials(context.Context) (authorization, namespaces []string) {
	if key := strings.TrimSpace(t[triggerKey+fromEnv]); key != "" {
		authorization = []string{"Bearer " + key}
	}
	return authorization, []string{t.value(triggerNamespace)}
}

// check refuses a trigger that is incomplete, or that names a group whose counts the caller may not see.
func (t trigger) check(ctx context.Context) error {
	if err := t.checkNames(); err != nil {
		return err
	}
	if t.group() == "" {
		return refuse.Invalid(triggerGroup, "is missing in the trigger's metadata: set it to the --group of the workers")
	}
	if err := delivery.CheckGroup(t.group()); err != nil {
		return err
	}
	if err := checkGroupVisible(ctx, t.group(), true); err != nil {
		return err
	}
	if _, err := t.forecast(); err != nil {
		return err
	}
	_, err := t.concurrency()
	return err
}

// checkNames refuses misspelt names. It allows other unknown names, because KEDA passes its own settings
// along, and a later release may have more of them.
func (t trigger) checkNames() error {
	if _, ok := t[triggerKey]; ok {
		return refuse.Invalid(triggerKey, "would be visible to all who can read the ScaledObject: remove it, and name the variable that has the key in keyFromEnv")
	}
	known := []string{
		triggerGroup, triggerConcurrency, triggerNamespace, triggerForecast,
		triggerGroup + fromEnv, triggerConcurrency + fromEnv, triggerNamespace + fromEnv, triggerForecast + fromEnv, triggerKey + fromEnv,
	}
	const maxTypoBytes = 32 // longer names resemble none of ours, and are costly to compare
	for _, name := range slices.Sorted(maps.Keys(t)) {
		if len(name) > maxTypoBytes || slices.Contains(known, name) {
			continue
		}
		if near := option.Nearest(name, known); near != "" {
			return refuse.Invalid(name, fmt.Sprintf("is not a setting of the trigger: did you mean %s?", near))
		}
	}
	return nil
}
