package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/node/config"
)

// completeCommand is the hidden command that the shells' scripts call with the words up to the cursor.
// It prints one candidate per line, followed by a tab and its description. Without any candidate the
// shell completes file names. The scripts know no command or flag, so they fit every version.
const completeCommand = "__complete"

// Bash splits its own list of words at "=" and ":", and replaces only the part after them.
const bashCompletion = `# Completion of waystation for bash.
_waystation() {
	local line=${COMP_LINE:0:COMP_POINT} words candidate
	read -ra words <<< "$line"
	[[ $line == *[[:space:]] ]] && words+=("")
	local last=${words[${#words[@]} - 1]}
	local kept=${last%"$2"}
	COMPREPLY=()
	while IFS=$'\t' read -r candidate _; do
		[[ $candidate ]] && COMPREPLY+=("${candidate#"$kept"}")
	done <<< "$("${1/#\~\//$HOME/}" __complete "${words[@]:1}" 2> /dev/null)"
	return 0
}
complete -o default -F _waystation waystation
`

const zshCompletion = `#compdef waystation
# Completion of waystation for zsh.
_waystation() {
	local -a candidates
	candidates=(${(f)"$(${~words[1]} __complete "${(@Q)words[2,CURRENT-1]}" "$PREFIX" 2> /dev/null)"})
	if (( $#candidates )); then
		candidates=("${(@)candidates/$'\t'/:}")
		_describe waystation candidates
	else
		compset -P '--*='
		_files
	fi
}
if [[ $funcstack[1] == _waystation ]]; then
	_waystation "$@"
else
	compdef _waystation waystation
fi
`

const fishCompletion = `# Completion of waystation for fish.
function __waystation_candidates
	set -l words (commandline -opc)
	set -l last (commandline -ct)
	set -l program (string replace -r '^~/' "$HOME/" -- $words[1])
	set -g __waystation_found ($program __complete $words[2..] "$last" 2> /dev/null)
	set -q __waystation_found[1]
end
complete -c waystation -f -n __waystation_candidates -a '$__waystation_found'
`

func completionCommands() (list []command.Command) {
	for _, shell := range [][2]string{{"bash", bashCompletion}, {"zsh", zshCompletion}, {"fish", fishCompletion}} {
		name, script := shell[0], shell[1]
		list = append(list, command.Command{Name: name, Summary: "print the completion script for " + name, Local: true, Run: func(_ context.Context, cmd *command.Invocation) error {
			return printText(cmd, script)
		}})
	}
	return list
}

// printText runs a command that takes no arguments and only prints a text.
func printText(cmd *command.Invocation, text string) error {
	cmd.Lookup("output").Usage = "output `FORMAT`: only text"
	switch err := cmd.ParseFlags(""); {
	case err != nil:
		return err
	case cmd.NArg() > 0:
		return command.Usagef("%s: takes no arguments: leave out %q", cmd.Name(), cmd.Arg(0))
	case cmd.JSON():
		return command.Usagef("%s: prints only text: leave out --output and --json", cmd.Name())
	}
	_, err := io.WriteString(cmd.Out, text)
	return err
}

// helpOf returns the usage line and the flags of a command that has no subcommands.
func helpOf(ctx context.Context, c command.Command) (*command.HelpRequest, error) {
	err := c.Start(ctx, command.Streams{Out: io.Discard, Err: io.Discard}, []string{"--help"})
	if help, ok := errors.AsType[*command.HelpRequest](err); ok {
		return help, nil
	}
	return nil, errors.Join(fmt.Errorf("%s has no help", c.Name), err)
}

// candidate is a possible completion of a word.
type candidate struct{ word, description string }

func (p Program) runComplete(ctx context.Context, s command.Streams, words []string) error {
	if len(words) == 0 {
		words = []string{""}
	}
	before, last := words[:len(words)-1], words[len(words)-1]
	var b strings.Builder
	for _, c := range p.candidates(ctx, before, last) {
		if strings.HasPrefix(c.word, last) {
			fmt.Fprintln(&b, strings.TrimSpace(c.word+"\t"+c.description))
		}
	}
	_, err := io.WriteString(s.Out, b.String())
	return err
}

// candidates returns the words that may follow the words before. last is the beginning of that word.
func (p Program) candidates(ctx context.Context, before []string, last string) (found []candidate) {
	if slices.Contains(before, "--") { // a worker's command follows
		return nil
	}
	common, rest := command.SplitCommonFlags(before)
	if len(common) == 0 && len(rest) > 0 && rest[0] == "help" {
		if rest = rest[1:]; len(rest) == 0 {
			for _, t := range p.topics() {
				found = append(found, candidate{word: t.name})
			}
		}
	} else if len(common) == 0 && strings.HasPrefix(append(slices.Clone(rest), last)[0], "-") {
		return flagCandidates(nodeFlags(), rest, last)
	}
	list := p.commands()
	for len(rest) > 0 {
		i := slices.IndexFunc(list, func(c command.Command) bool { return c.Name == rest[0] })
		if i < 0 {
			return nil
		}
		if list[i].Subs == nil {
			help, err := helpOf(ctx, list[i])
			if err != nil {
				return nil
			}
			return flagCandidates(help.Flags, rest[1:], last)
		}
		list = list[i].Subs
		_, rest = command.SplitCommonFlags(rest[1:])
	}
	for _, c := range list {
		found = append(found, candidate{c.Name, c.Summary})
	}
	return found
}

// nodeFlags returns all flags of a node.
func nodeFlags() *pflag.FlagSet {
	fs, defaults := pflag.NewFlagSet("waystation", pflag.ContinueOnError), config.Default()
	for _, g := range defaults.FlagGroups() {
		fs.AddFlagSet(g.Flags)
	}
	return fs
}

// flagCandidates returns the values of the flag that awaits one, or else the flags if last begins like a flag.
func flagCandidates(fs *pflag.FlagSet, before []string, last string) (found []candidate) {
	if n := len(before); n > 0 {
		if f := findFlag(fs, before[n-1]); f != nil && f.NoOptDefVal == "" {
			return valueCandidates(f, "")
		}
	}
	if name, _, ok := strings.Cut(last, "="); ok {
		if f := findFlag(fs, name); f != nil {
			return valueCandidates(f, name+"=")
		}
		return nil
	}
	if !strings.HasPrefix(last, "-") {
		return nil
	}
	fs.VisitAll(func(f *pflag.Flag) {
		if _, text := pflag.UnquoteUsage(f); !f.Hidden {
			found = append(found, candidate{"--" + f.Name, text})
		}
	})
	return append(found, candidate{"--help", "show the help"})
}

// findFlag returns the flag that a word such as --file or -f names, or nil.
func findFlag(fs *pflag.FlagSet, word string) *pflag.Flag {
	if name, ok := strings.CutPrefix(word, "--"); ok {
		return fs.Lookup(name)
	}
	if len(word) == 2 && word[0] == '-' {
		return fs.ShorthandLookup(word[1:])
	}
	return nil
}

// valueCandidates returns the values that end a flag's help, as in "log LEVEL: debug, info or warn".
func valueCandidates(f *pflag.Flag, prefix string) (found []candidate) {
	text := regexp.MustCompile(` \([^)]*\)`).ReplaceAllString(f.Usage, "")
	list := regexp.MustCompile(`: ((?:[a-z0-9-]+, )*[a-z0-9-]+) or ([a-z0-9-]+)(?:$|;)`).FindStringSubmatch(text)
	if list == nil {
		return nil
	}
	for _, value := range append(strings.Split(list[1], ", "), list[2]) {
		found = append(found, candidate{word: prefix + value})
	}
	return found
}
