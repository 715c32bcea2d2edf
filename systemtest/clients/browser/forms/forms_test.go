// Package forms_test runs the browser tests of the console's forms and actions.
package forms_test

import (
	"testing"

	"github.com/waystation/waystation/systemtest/clients"
)

func TestMain(m *testing.M) { clients.Console.Main(m) }

func TestForms(t *testing.T) {
	clients.RunSuite(t, clients.Console.Install(t), "npm", "test", "--", "forms")
}
