package cli

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/protocol/setting"
)

// The flag value "cluster" clears a setting, as 0 does. This also works for settings that are normally cleared with another word.
const wordCluster = "cluster"

// textFlag stores a flag's value unparsed, because the value may be a keyword instead of a value of the flag's type.
type textFlag struct{ text, kind string }

// String implements pflag.Value.
func (f *textFlag) String() string { return f.text }

// Type implements pflag.Value.
func (f *textFlag) Type() string { return f.kind }

// Set implements pflag.Value.
func (f *textFlag) Set(text string) error {
	f.text = text
	return nil
}

// settingFlags defines a flag for each setting of m, except the named settings. The returned function copies the given flags into m.
func settingFlags(fs *pflag.FlagSet, m proto.Message, except ...string) (read func() error) {
	all := slices.DeleteFunc(setting.Listed(m), func(s setting.Setting) bool { return s.FlagName() == "" || slices.Contains(except, s.Name()) })
	for _, s := range all {
		defineSettingFlag(fs, s)
	}
	return func() error {
		for _, s := range all {
			if !fs.Changed(s.FlagName()) {
				continue
			}
			if err := readSettingFlag(fs, s, m.ProtoReflect()); err != nil {
				return command.Usagef("%s: --%s %v", fs.Name(), s.FlagName(), err)
			}
		}
		return nil
	}
}

func defineSettingFlag(fs *pflag.FlagSet, s setting.Setting) {
	switch name, help := s.FlagName(), s.GetHelp(); {
	case s.GetRemovedBy() != "" || s.Type == setting.Size:
		if s.GetRemovedBy() != "" {
			help += fmt.Sprintf("; %q or 0 removes the setting", s.GetRemovedBy())
		}
		fs.Var(&textFlag{kind: map[setting.Type]string{setting.Duration: "duration", setting.Size: "size", setting.Count: "uint64"}[s.Type]}, name, help)
	case s.IsRate():
		fs.Var(&textFlag{text: "0", kind: "uint32"}, name, help)
	case s.Field.IsList() || s.Field.IsMap() && s.Type == setting.Text:
		fs.StringArray(name, nil, help)
	case s.Field.IsMap():
		fs.StringToString(name, nil, help)
	case s.Type == setting.Duration:
		fs.Duration(name, 0, help)
	case s.Type == setting.Count:
		fs.Uint32(name, 0, help)
		command.AlsoParse(fs, name, s.ParseCount)
	case s.Type == setting.Switch:
		fs.Bool(name, false, help)
	case len(s.GetChoices()) > 0:
		fs.String(name, "", help+": "+s.Values())
	default:
		fs.String(name, "", help)
	}
}

// readSettingFlag copies a flag's value into m. If the value is invalid, the error message begins with that value.
func readSettingFlag(fs *pflag.FlagSet, s setting.Setting, m protoreflect.Message) error {
	value := fs.Lookup(s.FlagName()).Value
	if list, ok := value.(pflag.SliceValue); ok && s.DefaultKey() != "" {
		return readEntries(list.GetSlice(), s, m)
	} else if ok && s.Field.IsMap() {
		return readTexts(list.GetSlice(), m.Mutable(s.Field).Map())
	} else if ok {
		for _, pattern := range setting.SplitPatterns(list.GetSlice()) {
			m.Mutable(s.Field).List().Append(protoreflect.ValueOfString(pattern))
		}
		return nil
	}
	if pairs, err := fs.GetStringToString(s.FlagName()); err == nil {
		for key, text := range pairs {
			v, err := s.Parse(text)
			if err != nil && s.Type == setting.Duration {
				return fmt.Errorf("%s=%s: want a duration such as 90s, 1h30m or 7d", key, text)
			} else if err != nil {
				return fmt.Errorf("%s=%s: %w", key, text, err)
			}
			m.Mutable(s.Field).Map().Set(protoreflect.ValueOfString(key).MapKey(), v)
		}
		return nil
	}
	if s.IsRate() {
		return readRateFlag(value.String(), s, m)
	}
	text, word := value.String(), s.GetRemovedBy()
	if word != "" && (text == word || text == wordCluster) {
		text = "0"
	}
	switch v, err := s.Parse(text); {
	case err == nil:
		m.Set(s.Field, v)
		return nil
	case word != "":
		return fmt.Errorf("%q: %w, or %s", text, err, word)
	default:
		return fmt.Errorf("%q: %w", text, err)
	}
}

// readEntries reads the values of a flag of the form [KEY=]VALUE. A value may contain commas, so a list of entries is refused.
func readEntries(list []string, s setting.Setting, m protoreflect.Message) error {
	for _, text := range list {
		if text == "" { // probably an unset variable in a script
			return errors.New("is empty: give a limit, or 0 to remove it")
		}
		key, value := s.DefaultKey(), text
		if at := strings.LastIndex(text, "="); at >= 0 {
			key, value = text[:at], text[at+1:]
		}
		first, _, isList := strings.Cut(key, ",")
		if _, notValue := apijson.ParseWindows(first); isList && (notValue == nil || strings.Contains(key, "=")) {
			return fmt.Errorf("%q: want one entry: repeat the flag for each", text)
		}
		m.Mutable(s.Field).Map().Set(protoreflect.ValueOfString(key).MapKey(), protoreflect.ValueOfString(value))
	}
	return nil
}

// readTexts reads the values of a flag of the form NAME=TEXT. The text may contain any character.
func readTexts(list []string, into protoreflect.Map) error {
	for _, pair := range list {
		name, text, ok := strings.Cut(pair, "=")
		if !ok {
			return fmt.Errorf("%q: want NAME=TEXT, or NAME= to remove it", pair)
		}
		into.Set(protoreflect.ValueOfString(name).MapKey(), protoreflect.ValueOfString(text))
	}
	return nil
}

func readRateFlag(text string, s setting.Setting, m protoreflect.Message) error {
	if n, err := strconv.ParseUint(text, 0, 32); err == nil { // base 0 accepts 1_000, as other numeric flags do
		m.Set(s.Field, s.Number(n))
	} else if err := apijson.SetRate(m, s.Field, text); err != nil {
		return fmt.Errorf("%q: %w", text, err)
	}
	return nil
}
