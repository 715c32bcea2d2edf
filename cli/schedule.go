package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/actors/schedule"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func scheduleCommands() []command.Command {
	return []command.Command{
		{Name: "create", Args: "SCHEDULE --cron CRON --repo REPO [FILE|-]", Summary: "publish a file, or standard input, at each time of a cron expression", Run: runScheduleCreate},
		{Name: "set", Args: "SCHEDULE [FILE|-]", Summary: "change the given settings of a schedule, or its content", Run: runScheduleSet},
		{Name: "delete", Args: "SCHEDULE", Summary: "delete a schedule; the packets that it has published stay", Run: runScheduleDelete},
		{Name: "list", Summary: "list the schedules with their last and next times", Run: runScheduleList},
		{Name: "show", Args: "SCHEDULE", Summary: "show a schedule and its packet", Run: runScheduleShow},
	}
}

// scheduleOptions are the flags of schedule create and schedule set.
type scheduleOptions struct {
	flags      *pflag.FlagSet
	cron, zone string
	packet     sendOptions
}

func scheduleFlags(fs *pflag.FlagSet) *scheduleOptions {
	o := &scheduleOptions{flags: fs}
	fs.StringVar(&o.cron, "cron", "", "`CRON` expression of the times, in quotes: minute, hour, day of the month, month and day of the week, as in '0 2 * * *'")
	fs.StringVar(&o.zone, "time-zone", "UTC", "IANA `NAME` of the zone in which the times count, such as Europe/Berlin")
	fs.StringVar(&o.packet.repo, "repo", "", "repository `REPO` that the packets belong to")
	contentFlag(fs)
	fs.StringVar(&o.packet.priority, "priority", "normal", "`NAME` of the priority: "+wire.PriorityChoices())
	fs.StringVar(&o.packet.kind, "kind", "", "`NAME` of the packets' kind, for metrics and routing")
	fs.StringArrayVar(&o.packet.meta, "meta", nil, "packet metadata as `KEY=VALUE`; repeatable; replaces all earlier metadata, and \"\" removes it")
	fs.StringVar(&o.packet.encoding, "encoding", "identity", "`FORMAT` in which the content is already compressed: identity, gzip or zstd")
	fs.DurationVar(&o.packet.ttl, "ttl", 0, "time to live: each packet becomes a dead letter after `DURATION`; 0s: never")
	return o
}

// parse parses the command line, which must name a schedule and at most one file.
func (o *scheduleOptions) parse(cmd *command.Invocation, usage string) error {
	fs := o.flags
	if err := cmd.ParseFlags(usage); err != nil {
		return err
	}
	switch {
	case fs.NArg() > 2 && fs.Changed("cron") && !strings.Contains(o.cron, " "):
		return command.Usagef("%s: put the cron expression in quotes, as in --cron '0 2 * * *'", fs.Name())
	case fs.NArg() < 1 || fs.NArg() > 2:
		return command.Usagef("%s: want a schedule's name, and one file or - for standard input", fs.Name())
	}
	if fs.Changed("cron") { // before standard input is read
		if _, err := schedule.Parse(o.cron, time.UTC); err != nil {
			return command.Usagef("%s: --cron %v", fs.Name(), err)
		}
	}
	return textAsInput(cmd, fs.Args()[1:])
}

// copyTo sets the fields of d whose flags were given, and reads the content unless file is empty.
func (o *scheduleOptions) copyTo(d *waystationv1.ScheduleDefinition, in io.Reader, file string) error {
	p, options := d.GetPacket(), o.packet
	if !o.flags.Changed("repo") {
		options.repo = p.GetRepoId()
	}
	if slices.Equal(options.meta, []string{""}) {
		options.meta = nil
	}
	given, err := options.packet(o.flags)
	if err != nil {
		return err
	}
	setters := map[string]func(){
		"cron":      func() { d.Cron = o.cron },
		"time-zone": func() { d.TimeZone = o.zone },
		"repo":      func() { p.RepoId = given.RepoID },
		"priority":  func() { p.Priority = waystationv1.Priority(given.Priority) },
		"kind":      func() { p.Kind = given.Kind },
		"meta":      func() { p.Metadata = given.Metadata },
		"encoding":  func() { p.ContentEncoding = waystationv1.ContentEncoding(given.ContentEncoding) },
		"ttl":       func() { p.TimeToLive = durationpb.New(given.TimeToLive) },
	}
	o.flags.Visit(func(f *pflag.Flag) {
		if set, ok := setters[f.Name]; ok {
			set()
		}
	})
	if file != "" {
		if p.Content, err = readContent(in, file); err != nil {
			return command.Usagef("%s: %v", o.flags.Name(), err)
		}
	}
	return nil
}

func runScheduleCreate(ctx context.Context, cmd *command.Invocation) error {
	o := scheduleFlags(cmd.FlagSet)
	if err := o.parse(cmd, "SCHEDULE --cron CRON --repo REPO [flags] [FILE|-]"); err != nil {
		return err
	}
	if o.cron == "" {
		return command.Usagef("schedule create: --cron is required: give the times, as in --cron '0 2 * * *'")
	}
	d, file := &waystationv1.ScheduleDefinition{Packet: &waystationv1.CodePacket{}}, "-"
	if cmd.NArg() == 2 {
		file = cmd.Arg(1)
	}
	if err := o.copyTo(d, cmd.In, file); err != nil {
		return err
	}
	resp, err := cmd.Node.CreateSchedule(ctx, &waystationv1.CreateScheduleRequest{Name: cmd.Arg(0), Definition: d})
	if err != nil && strings.Contains(err.Error(), "`schedule set`") {
		err = command.AsFailure(err) // the schedule exists
	}
	if err != nil {
		return err
	}
	return showSchedule(cmd, resp.GetSchedule())
}

func runScheduleSet(ctx context.Context, cmd *command.Invocation) error {
	o := scheduleFlags(cmd.FlagSet)
	if err := o.parse(cmd, "SCHEDULE [flags] [FILE|-]"); err != nil {
		return err
	}
	old, err := fetchSchedule(ctx, cmd.Node, cmd.Arg(0))
	if err != nil {
		return err
	}
	file := cmd.Arg(1)
	if cmd.Changed("text") {
		file = "-"
	}
	if err := o.copyTo(old.GetDefinition(), cmd.In, file); err != nil {
		return err
	}
	resp, err := cmd.Node.UpdateSchedule(ctx, &waystationv1.UpdateScheduleRequest{Name: cmd.Arg(0), Definition: old.GetDefinition()})
	if err != nil {
		return err
	}
	return showSchedule(cmd, resp.GetSchedule())
}

func fetchSchedule(ctx context.Context, n *command.Conn, name string) (*waystationv1.Schedule, error) {
	if name == "" {
		return nil, command.Usagef("the schedule's name is empty: see `schedule list`")
	}
	resp, err := n.ListSchedules(ctx, &waystationv1.ListSchedulesRequest{Name: name})
	if err != nil {
		return nil, err
	}
	if len(resp.GetSchedules()) != 1 {
		return nil, errors.New("there is no such schedule: see `schedule list`" + n.InNamespace(ctx))
	}
	return resp.GetSchedules()[0], nil
}

func runScheduleDelete(ctx context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseOperands("SCHEDULE [flags]", 1, "want one schedule"); err != nil {
		return err
	}
	name := cmd.Arg(0)
	if _, err := cmd.Node.DeleteSchedule(ctx, &waystationv1.DeleteScheduleRequest{Name: name}); err != nil {
		return err
	}
	return cmd.Printf(map[string]string{"deleted": name}, "deleted: %s\n", command.Printable(name))
}

func runScheduleShow(ctx context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseOperands("SCHEDULE [flags]", 1, "want one schedule"); err != nil {
		return err
	}
	name := cmd.Arg(0)
	x, err := fetchSchedule(ctx, cmd.Node, name)
	if err != nil {
		return err
	}
	return showSchedule(cmd, x)
}

func runScheduleList(ctx context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseOperands("[flags]", 0, "the command takes no arguments"); err != nil {
		return err
	}
	resp, err := command.AllPages(ctx, cmd.Node.ListSchedules, &waystationv1.ListSchedulesRequest{})
	if err != nil {
		return err
	}
	all := resp.GetSchedules()
	cmd.NoteIfEmpty(ctx, len(all), "schedules")
	return cmd.PrintTable(resp, func(w io.Writer) {
		fmt.Fprintf(w, "SCHEDULE\tCRON\tTIME ZONE\tREPO\tLAST\tNEXT\n")
		for _, x := range all {
			d := x.GetDefinition()
			last, next := scheduleTimes(x)
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", command.Printable(x.GetName()), command.Printable(d.GetCron()), command.Printable(d.GetTimeZone()), command.Printable(d.GetPacket().GetRepoId()), last, next)
		}
	})
}

// overdueAfter is how late a packet must be before it is shown as overdue.
const overdueAfter = 10 * time.Second

// scheduleTimes formats a schedule's last and next time in its own zone.
func scheduleTimes(x *waystationv1.Schedule) (last, next string) {
	zone, err := schedule.LoadZone(x.GetDefinition().GetTimeZone())
	if err != nil {
		zone = time.UTC
	}
	format := func(t *timestamppb.Timestamp) string {
		if t == nil {
			return "-"
		}
		return t.AsTime().In(zone).Format("2006-01-02 15:04 MST")
	}
	last, next = format(x.GetLastAt()), format(x.GetNextAt())
	if x.GetNextAt() != nil && time.Since(x.GetNextAt().AsTime()) > overdueAfter {
		next += " (overdue)"
	}
	return last, next
}

func showSchedule(cmd *command.Invocation, x *waystationv1.Schedule) error {
	d := x.GetDefinition()
	p := d.GetPacket()
	last, next := scheduleTimes(x)
	return cmd.PrintTable(x, func(w io.Writer) {
		fmt.Fprintf(w, "schedule\t%s\n", command.Printable(x.GetName()))
		fmt.Fprintf(w, "version\t%d\n", x.GetVersion())
		fmt.Fprintf(w, "cron\t%s\n", command.Printable(d.GetCron()))
		fmt.Fprintf(w, "time zone\t%s\n", command.Printable(d.GetTimeZone()))
		fmt.Fprintf(w, "last\t%s\n", last)
		fmt.Fprintf(w, "next\t%s\n", next)
		fmt.Fprintf(w, "repository\t%s\n", command.Printable(p.GetRepoId()))
		fmt.Fprintf(w, "kind\t%s\n", command.OrDash(p.GetKind()))
		fmt.Fprintf(w, "priority\t%s\n", strings.ToLower(p.GetPriority().String()))
		fmt.Fprintf(w, "time to live\t%s\n", command.OrNone(p.GetTimeToLive().AsDuration()))
		for _, key := range slices.Sorted(maps.Keys(p.GetMetadata())) {
			fmt.Fprintf(w, "metadata\t%s=%s\n", command.Printable(key), command.Printable(p.GetMetadata()[key]))
		}
		if p.GetContentEncoding() != 0 {
			fmt.Fprintf(w, "content\t%d bytes, %s\n", len(p.GetContent()), strings.ToLower(p.GetContentEncoding().String()))
			return
		}
		fmt.Fprintf(w, "content\t%d bytes  %s\n", len(p.GetContent()), command.Preview(p.GetContent(), 60))
	})
}
