package main

import (
	"fmt"
	"strconv"

	"github.com/waystation/waystation/internal/credential"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/loadtest/drive"
)

// targetCredentials reads the key and the TLS settings for --target from the variables that the
// command line uses.
func targetCredentials(getenv func(string) string) (c drive.Credentials, err error) {
	key, source := getenv("WAYSTATION_KEY"), "WAYSTATION_KEY"
	switch c.KeyFile = getenv("WAYSTATION_KEY_FILE"); {
	case key != "" && c.KeyFile != "":
		return c, fmt.Errorf("both %s and %[1]s_FILE are set: unset one", source)
	case key != "":
		c.Key, err = credential.FixedKey(key)
	case c.KeyFile != "":
		c.Key, err = credential.KeyFile(c.KeyFile)
		source += "_FILE " + apikey.Redact(c.KeyFile)
	}
	if err != nil {
		return c, fmt.Errorf("%s: %w", source, err)
	}
	return c, loadTargetTLS(&c.Config, getenv)
}

func loadTargetTLS(c *credential.Config, getenv func(string) string) (err error) {
	ca, cert, key := getenv("WAYSTATION_TLS_CA"), getenv("WAYSTATION_TLS_CLIENT_CERT"), getenv("WAYSTATION_TLS_CLIENT_KEY")
	on := ca+cert+key != ""
	if text := getenv("WAYSTATION_TLS"); text != "" {
		if on, err = strconv.ParseBool(text); err != nil {
			return fmt.Errorf("WAYSTATION_TLS %q: want true or false", apikey.Redact(text))
		}
		c.Plain = !on
	}
	if !on {
		return nil
	}
	if c.TLS, err = credential.LoadTLS(ca, cert, key); err != nil {
		return fmt.Errorf("WAYSTATION_TLS_CA, WAYSTATION_TLS_CLIENT_CERT or WAYSTATION_TLS_CLIENT_KEY: %s", apikey.Redact(err.Error()))
	}
	return nil
}
