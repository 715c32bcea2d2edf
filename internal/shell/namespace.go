package shell

import (
	"regexp"
	"strings"
	"sync"
)

// wordPart matches one piece of a shell word: quoted text, an escaped character, or a plain character.
const wordPart = `'[^']*'|\\.|[^'\\ \x60]`

var (
	words = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?:` + wordPart + `)+`) })
	// This pattern matches suggested commands in backquotes. It also matches double-quoted text, to skip backquotes in a user's text.
	hints = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\x60(?:waystation )?` +
			`(?:agent|call|cancel|dead|erase|git (?:install|backfill)|group|key (?:create|list|revoke|rotate|set)|limit|mcp|mirror|promote|repos?|result|retry|schedule|search|send|slow|state|tail|tenant|timer|work|workers)` +
			`(?: (?:` + wordPart + `| )*)?\x60`)
	})
)

// InNamespace adds a flag to a suggested command. The flag is either " --namespace NAME" or empty. It is inserted before any
// "--", because later words are not parsed as flags. A command that already has --namespace or --cluster is returned unchanged.
func InNamespace(command, flag string) string {
	if command == "" || flag == "" {
		return command
	}
	for _, at := range words().FindAllStringIndex(command, -1) {
		switch word := command[at[0]:at[1]]; {
		case word == "--" && at[0] > 0:
			return command[:at[0]-1] + flag + command[at[0]-1:]
		case word == "--namespace", word == "--cluster":
			return command
		}
	}
	return command + flag
}

// HintsInNamespace adds the flag " --namespace NAME" to each backquoted command in a text, unless the command takes no namespace.
func HintsInNamespace(text, flag string) string {
	if flag == "" || !strings.Contains(text, "`") {
		return text
	}
	return hints().ReplaceAllStringFunc(text, func(quoted string) string {
		if quoted[0] == '"' {
			return quoted
		}
		return "`" + InNamespace(quoted[1:len(quoted)-1], flag) + "`"
	})
}
