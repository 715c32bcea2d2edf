package docs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/protocol/setting"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

// usage is the parsed help text of a command.
type usage struct {
	name     string // the subcommand, such as "group set"; empty for the command that starts a node
	synopsis string
	flags    map[string]flagUsage // has an entry for each spelling of a flag, such as -f and --file
}

type flagUsage struct{ name, value string } // for example --file and FILE; value is empty for a boolean flag

// checker validates command lines without starting a node or connecting to one.
type checker struct {
	t      *testing.T
	usages map[string]usage
}

// newChecker reads the help of all commands, and changes the working directory to an empty folder.
func newChecker(t *testing.T) checker {
	t.Helper()
	c := checker{t, make(map[string]usage)}
	flag := regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[a-z0-9-]+)(?: (\S+))?`)
	_, connecting := command(t, "help", "connection")
	for _, name := range matches(`(?m)^Usage: waystation((?: [a-z]+)*)`, read(t, "docs/reference/commands.md")) {
		_, help := command(t, strings.Fields("help "+cmp.Or(name, "node"))...)
		u := usage{strings.TrimSpace(name), matches(`Usage: waystation`+name+`((?: \S+)*)`, help)[0], make(map[string]flagUsage)}
		for _, m := range flag.FindAllStringSubmatch(help, -1) {
			u.flags[m[2]], u.flags[cmp.Or(m[1], m[2])] = flagUsage{m[2], m[3]}, flagUsage{m[2], m[3]}
		}
		for _, named := range matches(`(?m)^Connection flags: (.*)…`, help) {
			for _, m := range flag.FindAllStringSubmatch(connecting, -1) {
				if strings.Contains(named, m[2]) || strings.HasPrefix(m[2], "--tls-") {
					u.flags[m[2]] = flagUsage{m[2], m[3]}
				}
			}
		}
		if strings.Contains(help, "--json means") {
			u.flags["--json"] = flagUsage{name: "--json"}
		}
		if strings.Contains(help, "--delay") {
			u.flags["--delay"] = u.flags["--deliver-after"]
		}
		c.usages[u.name] = u
	}
	c.usages["outbox"], c.usages["zones"] = c.usages["outbox show"], c.usages["zones show"]
	t.Chdir(t.TempDir())
	return c
}

type call struct {
	usage
	given    []string // the names of the flags
	literal  []string // the flags whose values are not placeholders, in the form --name=value
	operands []string
	program  []string // "--" and the words after it
	vague    bool     // a value or an operand is missing, or is a placeholder
}

var isPlaceholder = regexp.MustCompile(`[$…]|\.\.\.|(^|[=:/@,])[A-Z][A-Z_]*($|[=:/,])`).MatchString

// check validates the arguments of a waystation command. If the mention argument is true, the command appears inside a
// sentence, and so may omit operands, flags and values.
func (c checker) check(args []string, mention bool) error {
	common := 0 // counts the connection arguments that precede the subcommand
	for common+2 < len(args) && c.usages["nodes"].flags[args[common]].value != "" {
		common += 2
	}
	before, args := args[:common], args[common:]
	if len(args) > 0 && (args[0] == "help" || args[0] == "--version" || isPlaceholder(args[0])) {
		return nil
	}
	n := min(2, len(args))
	for n > 0 && c.usages[strings.Join(args[:n], " ")].name == "" {
		n--
	}
	if n == 0 && len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		if code, _ := command(c.t, "help", args[0]); code == 0 && mention && (len(args) == 1 || args[1] == "--help" || isPlaceholder(args[1])) {
			return nil // the text names a family of commands, such as `waystation group`
		}
		return errors.New("there is no such command")
	}
	mention = mention || slices.Contains(args, "--help") || slices.Contains(args, "…")
	call, err := c.usages[strings.Join(args[:n], " ")].parse(slices.Concat(before, args[n:]), mention)
	switch {
	case err != nil:
		return err
	case !call.fitsSynopsis(mention):
		return fmt.Errorf("want %s%s", call.name, call.synopsis)
	case call.name == "":
		return checkSettings(call.literal, mention || call.vague)
	case call.name == "group create" || call.name == "group set":
		err = checkGroupSettings(call.literal)
	}
	return cmp.Or(err, c.checkValues(call, mention))
}

func (u usage) parse(args []string, mention bool) (call, error) {
	c := call{usage: u, vague: slices.ContainsFunc(args, isPlaceholder)}
	if i := slices.Index(args, "--"); i >= 0 {
		args, c.program = args[:i], args[i:]
	}
	for i := 0; i < len(args); i++ {
		spelling, value, hasValue := strings.Cut(args[i], "=")
		flag, known := u.flags[spelling]
		switch {
		case spelling == "--help" || spelling == "…" || spelling == "[flags]":
			continue
		case spelling == "-" || !strings.HasPrefix(spelling, "-"):
			c.operands = append(c.operands, args[i])
			continue
		case !known:
			return c, fmt.Errorf("there is no flag %s", spelling)
		case hasValue:
		case flag.value == "":
			value = "true"
		case i+1 < len(args) && !strings.HasPrefix(args[i+1], "--"):
			i++
			value = args[i]
		case mention:
			value, c.vague = "…", true
		default:
			return c, fmt.Errorf("%s needs a value", spelling)
		}
		c.given = append(c.given, flag.name)
		if !isPlaceholder(value) {
			c.literal = append(c.literal, flag.name+"="+value)
		}
	}
	return c, nil
}

var synopsisWord = regexp.MustCompile(`\[flags\]|-- CMD \[ARG…\]|--?[a-z][a-z-]*( [A-Z]+)?|[A-Z]+|-`)

// fitsSynopsis reports whether the call has the operands and flags that the command's usage line requires. It turns the usage line
// into a regular expression. An operand becomes "x". A flag becomes "()" if the call has it, and otherwise "(missing)", which never
// matches. The text to match has one "x" per operand of the call.
func (c call) fitsSynopsis(mention bool) bool {
	pattern := synopsisWord.ReplaceAllStringFunc(c.synopsis, func(word string) string {
		flag, _, _ := strings.Cut(word, " ")
		operand := word == "-" || word[0] != '-' && word != "[flags]"
		switch {
		case operand && mention:
			return "(x?)"
		case operand:
			return "x"
		case mention, word == "[flags]", flag == "--" && len(c.program) > 1, slices.Contains(c.given, c.flags[flag].name):
			return "()"
		}
		return "(missing)"
	})
	pattern = strings.NewReplacer("[", "((", "]", ")?)", "…", "+", " ", "").Replace(pattern)
	return regexp.MustCompile("^(" + pattern + ")$").MatchString(strings.Repeat("x", len(c.operands)))
}

// isAboutAbsentFile matches errors about missing files. They are ignored, because examples refer to files that only the reader has.
var isAboutAbsentFile = regexp.MustCompile(`no such file|file not found|does not exist`).MatchString

// checkSettings validates a node's flags. If the list is partial, it reports only invalid values, and ignores errors about the combination of flags.
func checkSettings(flags []string, partial bool) error {
	cfg, err := config.Load(flags, noVariables)
	if err = cmp.Or(err, cfg.Validate()); err == nil {
		return nil
	}
	for line := range strings.SplitSeq(err.Error(), "\n") {
		if !isAboutAbsentFile(line) && (!partial || strings.Contains(line, "want ")) {
			return errors.New(line)
		}
	}
	return nil
}

// checkGroupSettings validates the values of a group's flags. Running the command would not validate them, because it leaves that to the node.
func checkGroupSettings(flags []string) error {
	for _, s := range setting.Listed(&waystationv1.GroupSettings{}) {
		for _, flag := range flags {
			text, ok := strings.CutPrefix(flag, "--"+s.FlagName()+"=")
			if !ok || s.Field.IsList() || s.Field.IsMap() {
				continue
			}
			if v, err := s.Parse(text); err == nil && !s.Allows(v) {
				return fmt.Errorf("%s: want %s", flag, s.Values())
			}
		}
	}
	return nil
}

// connectsFirst matches the commands that have no side effects before they connect, as long as no flag names a folder.
var connectsFirst = regexp.MustCompile(`^(send|work|call|result|cancel|erase|status|findings|repos?|search|tail|dead|group|slow|workers|` +
	`schedule|namespace|nodes|zones|drain|remove|key|audit|verify)\b`).MatchString

// checkValues runs the real program twice to validate the flag values. The first run adds --help, so the values are only
// parsed. The second run adds a malformed address, so the program runs all its checks but cannot connect to a node.
func (c checker) checkValues(call call, mention bool) error {
	args := slices.Concat(strings.Fields(call.name), call.literal)
	if code, out := command(c.t, append(args, "--help")...); code != 0 {
		return errors.New(out)
	}
	hasFolder := slices.ContainsFunc(call.given, func(flag string) bool { return flag == "--outbox" || flag == "--checkout" })
	if !connectsFirst(call.name) || call.flags["--addr"].name == "" || hasFolder || call.vague || !call.fitsSynopsis(false) || mention && call.given == nil {
		return nil
	}
	const malformed = "no-address"
	ended, cancel := context.WithCancel(c.t.Context())
	cancel()
	var out testkit.Buffer
	code := run(ended, &out, slices.Concat(args, []string{"--addr", malformed}, call.operands, call.program))
	if code == 2 && !strings.Contains(out.String(), malformed) && !isAboutAbsentFile(out.String()) {
		return errors.New(out.String())
	}
	return nil
}

// checkLoneFlags checks flags that appear in prose without a command. At least one command must accept all of
// them. If no command knows the first flag, the flags are assumed to belong to another program.
func (c checker) checkLoneFlags(args []string) (err error) {
	first, _, _ := strings.Cut(args[0], "=")
	for name, u := range c.usages {
		if _, ok := u.flags[first]; ok {
			if err = c.check(append(strings.Fields(name), args...), true); err == nil {
				break
			}
		}
	}
	return err
}
