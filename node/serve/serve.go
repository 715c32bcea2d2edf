// Package serve runs a node as a command: it reads the settings, creates the log, and handles the signals.
package serve

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/server"
	"github.com/waystation/waystation/node/plug"
)

// Command returns a function that runs a node until it receives a signal or fails. That function returns pflag.ErrHelp if the
// arguments ask for help.
func Command(in plug.Integrations) func(context.Context, command.Streams, []string) error {
	return func(ctx context.Context, s command.Streams, args []string) error { return run(ctx, s, args, in) }
}

func run(ctx context.Context, s command.Streams, args []string, in plug.Integrations) error {
	cfg, err := config.Load(args, s.Getenv)
	if errors.Is(err, pflag.ErrHelp) {
		return err
	}
	if err == nil {
		err = cfg.Validate()
	}
	if _, absent := os.Stat(cfg.DataDir); err == nil && errors.Is(absent, os.ErrNotExist) {
		err = cfg.ValidateNew()
	}
	typos := command.MisspeltVariables(s, config.Variables()...)
	if err != nil {
		text := err.Error()
		for _, typo := range typos { // a typo may be the cause
			text += "\n" + typo.String()
		}
		return command.Usagef("%s", text)
	}
	ctx, stop := command.UntilFirstSignal(ctx)
	defer stop()
	log, banner := &server.LossyWriter{Out: s.Err}, s.Out
	if s.OfProcess {
		signal.Ignore(syscall.SIGPIPE) // a reader of the log that exits must not end the node
		banner = &server.LossyWriter{Out: s.Out}
		host.CreatePrivateFiles()
	}
	logger := newLogger(&cfg, log)
	log.Resumed = func(dropped uint64) {
		logger.Warn("lines of this log were dropped, because standard error did not take them", slog.Uint64("lines", dropped))
	}
	for _, typo := range typos {
		logger.Warn("a variable has no effect: it is probably misspelt", slog.String("variable", typo.Name), slog.String("did_you_mean", typo.Meant))
	}
	err = server.Run(ctx, cfg, banner, logger, server.Hooks{Integrations: in, Reload: s.Hangups.C, LogOutput: log, OwnsProcess: s.OfProcess})
	if server.AwaitDiskSpace(ctx, err, &cfg, logger) {
		if s.OfProcess {
			s.Hangups.Stop() // stop catching SIGHUP, so that the restarted program still ignores it under nohup
		}
		err = errors.Join(err, host.Reexec())
	}
	if !log.Flush(time.Second) && err != nil {
		return command.ErrReported // printing the error would hang too
	}
	if _, ok := errors.AsType[*config.SettingError](err); ok {
		return command.Usagef("%v", err)
	}
	return err
}

func newLogger(cfg *config.Config, out io.Writer) *slog.Logger {
	var level slog.Level
	_ = level.UnmarshalText([]byte(cfg.LogLevel)) // Validate has checked the level
	opts := &slog.HandlerOptions{Level: level}
	if cfg.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(out, opts))
	}
	return slog.New(slog.NewTextHandler(out, opts))
}
