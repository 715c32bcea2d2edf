// Package clientenv installs the dependencies of the Python client, the TypeScript client and the console inside the
// checkout. The tests and the load test use it. Several processes may use it at the same time.
package clientenv

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
)

// ErrMissing means that the machine lacks a usable interpreter. The wrapping error says what to install.
var ErrMissing = errors.New("no usable interpreter")

// Env is a client's folder and the interpreter that runs it.
type Env struct {
	// Root is the path of the checkout, and Dir is the path of the client's folder. Both paths are absolute.
	Root, Dir string
	// Interpreter is the path of Node.js, or of the virtual environment's Python. The file might be missing until Install has run.
	Interpreter string

	steps []step
}

// Python finds Python 3.11 or later. Once Install has run, the interpreter imports the package waystation from the checkout.
func Python(ctx context.Context) (*Env, error) {
	inputs := []string{"pyproject.toml", "requirements-dev.txt", "src/*.pth", "src/*.py"} // even an editable install copies the files directly in src
	return pythonEnv(ctx, "client/python", "waystation.celery, celery.bin.celery", inputs, []string{"-r", "requirements-dev.txt", "-e", "."})
}

// PythonMCP finds Python 3.11 or later, for tests that use the official SDK of the Model Context Protocol. Install
// installs two versions of the SDK: the current version into .venv, and an earlier version into .venv/earlier.
func PythonMCP(ctx context.Context) (*Env, error) {
	return pythonEnv(ctx, "systemtest/clients/mcp/python", "mcp", []string{"requirements*.txt"},
		[]string{"--no-deps", "-r", "requirements.txt"},
		[]string{"--no-deps", "-r", "requirements-earlier.txt", "--target", ".venv/earlier"})
}

// PythonSQS finds Python 3.11 or later, for tests that use boto3 and Celery's transport for SQS. Install puts an earlier
// Celery and kombu into .venv/earlier.
func PythonSQS(ctx context.Context) (*Env, error) {
	return pythonEnv(ctx, "systemtest/clients/sqs/python", "boto3, celery.bin.celery, kombu.transport.SQS", []string{"requirements*.txt"},
		[]string{"--no-deps", "-r", "requirements.txt"},
		[]string{"--no-deps", "-r", "requirements-earlier.txt", "--target", ".venv/earlier"})
}

// pythonEnv describes a virtual environment. Each variadic argument lists the arguments of one `pip install`. To save
// time, only the given modules and their imports are compiled to bytecode; most installed files are never imported.
func pythonEnv(ctx context.Context, folder, modules string, inputs []string, installs ...[]string) (*Env, error) {
	env, err := newEnv(folder)
	if err != nil {
		return nil, err
	}
	const check = "import sys, ensurepip; assert sys.version_info >= (3, 11); print(sys.version)"
	python, version, err := findProgram(ctx, []string{"python3", "python"}, "-c", check)
	if err != nil {
		return nil, fmt.Errorf("%w: install Python 3.11 or later with its venv module (on Debian, python3-venv)", err)
	}
	env.Interpreter = filepath.Join(env.Dir, ".venv", "bin", "python")
	if runtime.GOOS == "windows" {
		env.Interpreter = filepath.Join(env.Dir, ".venv", "Scripts", "python.exe")
	}
	commands, pip := [][]string{{python, "-m", "venv", "--clear", ".venv"}}, []string{env.Interpreter, "-m", "pip"}
	// Installing pip takes seconds, so use the machine's pip if it has the flag --python.
	const hasPip = "import pip, sys; assert int(pip.__version__.split('.')[0]) >= 23; print(sys.executable, end='')"
	if _, base, err := findProgram(ctx, []string{python}, "-c", hasPip); err == nil {
		commands[0], pip = append(commands[0], "--without-pip"), []string{base, "-m", "pip", "--python", env.Interpreter}
	}
	for _, args := range installs {
		commands = append(commands, slices.Concat(pip, []string{"install", "--quiet", "--disable-pip-version-check", "--no-compile"}, args))
	}
	commands = append(commands, []string{env.Interpreter, "-E", "-c", "import " + modules}) // -E ignores PYTHONDONTWRITEBYTECODE
	env.steps = []step{{stamp: ".venv/.installed", version: version, inputs: inputs, commands: commands}}
	return env, nil
}

// TypeScript finds Node.js 20 or later, and npm. Env.Install then builds the client into the folder dist.
func TypeScript(ctx context.Context) (*Env, error) {
	env, err := nodeEnv(ctx, "client/typescript")
	if err != nil {
		return nil, err
	}
	env.steps = append(env.steps, step{
		stamp: "node_modules/.built", output: "dist", inputs: []string{"src", "scripts", "tsconfig*.json"},
		commands: [][]string{{"npm", "run", "build"}},
	})
	return env, nil
}

// TypeScriptMCP finds Node.js 20 or later, and npm. Install installs the official SDK of the Model Context Protocol,
// which only tests use.
func TypeScriptMCP(ctx context.Context) (*Env, error) {
	return nodeEnv(ctx, "systemtest/clients/mcp/typescript")
}

// TypeScriptSQS finds Node.js 20 or later, and npm. Install installs AWS's SDK and sqs-consumer, which only tests use.
func TypeScriptSQS(ctx context.Context) (*Env, error) {
	return nodeEnv(ctx, "systemtest/clients/sqs/typescript")
}

// Console finds Node.js 20 or later, and npm. Env.Install then installs the console's tools. It builds nothing, because the built files are in Git.
func Console(ctx context.Context) (*Env, error) { return nodeEnv(ctx, "console") }

func nodeEnv(ctx context.Context, folder string) (*Env, error) {
	env, err := newEnv(folder)
	if err != nil {
		return nil, err
	}
	const check = "if (parseInt(process.versions.node) < 20) process.exit(1); console.log(process.version)"
	node, version, err := findProgram(ctx, []string{"node"}, "-e", check)
	if _, noNPM := exec.LookPath("npm"); err != nil || noNPM != nil {
		return nil, fmt.Errorf("%w: install Node.js 20 or later, with npm", ErrMissing)
	}
	env.Interpreter = node
	env.steps = []step{{
		stamp: "node_modules/.installed", version: version, inputs: []string{"package.json", "package-lock.json"},
		commands: [][]string{{"npm", "ci", "--ignore-scripts", "--include=dev", "--no-audit", "--no-fund"}},
	}}
	return env, nil
}

// newEnv finds a client's folder in the checkout that contains the working directory.
func newEnv(folder string) (*Env, error) {
	start, err := os.Getwd()
	if err != nil {
		return nil, fmt.Errorf("find the checkout: %w", err)
	}
	for root := start; ; root = filepath.Dir(root) {
		dir := filepath.Join(root, folder)
		if _, err := os.Stat(dir); err == nil {
			return &Env{Root: root, Dir: dir}, nil
		}
		if root == filepath.Dir(root) {
			return nil, fmt.Errorf("no %s in or above %s: run this in a checkout of Waystation", folder, start)
		}
	}
}

// findProgram runs each named program with the given arguments. It returns the path and output of the first program that succeeds.
func findProgram(ctx context.Context, names []string, args ...string) (path, output string, err error) {
	for _, name := range names {
		cmd := exec.CommandContext(ctx, name, args...)
		if out, err := cmd.Output(); err == nil {
			return cmd.Path, string(out), nil
		}
	}
	return "", "", ErrMissing
}

// Install installs the pinned dependencies and builds the client, unless the input files are unchanged since the last
// installation. It waits while another process is installing. The first installation needs a package registry.
func (e *Env) Install(ctx context.Context) error {
	unlock, err := lock(e.Dir)
	if err != nil {
		return fmt.Errorf("lock %s: %w", e.Dir, err)
	}
	defer unlock()
	for _, s := range e.steps {
		if err := s.run(ctx, e.Dir); err != nil {
			return fmt.Errorf("set up %s: %w", e.Dir, err)
		}
	}
	return nil
}
