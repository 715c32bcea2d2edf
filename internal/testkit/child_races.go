package testkit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// WatchChildRaces makes child processes write the race detector's reports into dir. The returned function returns those reports as an
// error. A child's exit code and output might not show a race, because a test may kill the child or discard its output. Call
// WatchChildRaces in TestMain, because it sets an environment variable.
func WatchChildRaces(dir string) (races func() error) {
	at := filepath.Join(dir, "race")
	err := os.Setenv("GORACE", "log_path="+at) // each process appends its id
	return func() error {
		found, _ := filepath.Glob(at + ".*") // fails only for a bad pattern
		for _, f := range found {
			err = errors.Join(err, fmt.Errorf("the race detector wrote %s:\n%s", filepath.Base(f), Must(os.ReadFile(f))))
		}
		return err
	}
}
