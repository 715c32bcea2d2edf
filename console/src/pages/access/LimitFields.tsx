import { SelectField, TextField } from "../../components/Fields";
import { tiers, withTier, type Limit, type Texts } from "./limits";

interface Props {
  limits: Limit[];
  /** If set, the form also offers tiers, which are presets of limits. `before` holds the form's initial values. */
  tier?: { before: Texts };
  texts: Texts;
  onChange: (texts: Texts) => void;
}

export function LimitFields({ limits, tier, texts, onChange }: Props) {
  const before = tier?.before ?? {};
  const newTier = tier !== undefined && (texts.tier ?? "") !== (before.tier ?? "");
  const chooseTier = (name: string) => {
    const earlier = Object.fromEntries(limits.map(({ field }) => [field, before[field]]));
    onChange(name === (before.tier ?? "") ? { ...texts, ...earlier, tier: before.tier } : withTier(texts, name));
  };
  return (
    <div class="columns limit-fields">
      {tier && (
        <SelectField label="Tier" value={texts.tier ?? ""} options={before.tier ? tiers : [["", "none"], ...tiers]} onChange={chooseTier} />
      )}
      {limits.map(({ field, label, unset }) => (
        <TextField
          label={label}
          placeholder={newTier ? "the tier's" : unset}

          value={texts[field] ?? ""}
          onChange={(text) => onChange({ ...texts, [field]: text })}
        />
      ))}
      {tier && <p class="hint">Write times like 90s or 7d, and sizes like 8MiB. An empty field removes its limit.</p>}
    </div>
  );
}
