import { sentence } from "../lib/format";
import { hasLines, textOf, type Setting, type Texts } from "../lib/settings";
import { CheckField, SelectField, TextField } from "./Fields";
import { Text } from "./Text";

interface Props {
  settings: Setting[];
  /** The node's answer, which contains the current values of the settings. */
  answer: object;
  /** The fields that the user has edited. */
  texts: Texts;
  onChange: (texts: Texts) => void;
}

export function SettingsFields({ settings, answer, texts, onChange }: Props) {
  return (
    <div class="columns">
      {settings.map((setting) => {
        const before = textOf(setting, answer);
        const set = (text: string) => onChange({ ...texts, [setting.name]: text });
        const field = { label: setting.label, hint: sentence(setting.help), value: texts[setting.name] ?? before, onChange: set };
        if (setting.kind === "boolean")
          return <CheckField {...field} value={field.value === "true"} onChange={(on) => set(on ? "true" : "")} />;
        if (setting.choices) return <SelectField {...field} options={before ? setting.choices : [["", "default"], ...setting.choices]} />;
        if (hasLines(setting)) return <TextField {...field} rows={3} hint={`${field.hint} Write one entry on each line.`} />;
        return <TextField {...field} />;
      })}
    </div>
  );
}

/** Shows a setting's value as it is written in its form field. */
export function SettingValue({ setting, answer, none = "–" }: { setting: Setting; answer: object; none?: string }) {
  const text = textOf(setting, answer);
  if (!text) return <span class="muted">{none}</span>;
  return (
    <>
      {(hasLines(setting) ? text.split("\n") : [text]).map((line) => (
        <div>
          <Text mono>{line}</Text>
        </div>
      ))}
    </>
  );
}
