package cli

import (
	"errors"
	"net/http"
	"strings"

	"github.com/waystation/waystation/node/config"
)

// readHeaders reads what --header was given: headers, and files with one a line, so that a secret is not in the list of
// processes.
func (o *forwardOptions) readHeaders() error {
	o.config.Header = http.Header{}
	for _, given := range o.headers {
		lines := []string{given}
		if path, ok := strings.CutPrefix(given, "@"); ok {
			text, err := config.ReadFile(path)
			if err != nil {
				return err
			}
			lines = strings.Split(string(text), "\n")
		}
		for _, line := range lines {
			if line = strings.TrimSpace(line); line == "" && len(lines) > 1 {
				continue
			}
			name, value, ok := strings.Cut(line, ":")
			if name = strings.TrimSpace(name); !ok || name == "" {
				return errors.New("want a name and a value, such as 'Content-Type: application/json'") // not its text: it may be a secret
			}
			o.config.Header.Add(name, strings.TrimSpace(value))
		}
	}
	return nil
}
