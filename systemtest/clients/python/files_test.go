package python_test

import (
	"path/filepath"
	"testing"

	"github.com/waystation/waystation/systemtest/clients/files"
)

func TestConformanceOfFiles(t *testing.T) {
	t.Parallel()
	env := python.Install(t)
	driver := filepath.Join(env.Root, "client", "conformance", "drivers", "files.py")
	files.Run(t, files.Program(t, env.Interpreter, driver))
}
