export interface WeightProps {
  readonly label: string;
  readonly weight: string;
  readonly onChange: (newWeight: number) => void;
}

/** An input for a real server's weight. The change applies to all directors on Enter or blur. */
export function Weight({ label, weight, onChange }: WeightProps) {
  return (
    <input
      class="weight"
      type="number"
      min="0"
      max="65535"
      aria-label={label}
      defaultValue={weight}
      onChange={(event) => {
        const newWeight = event.currentTarget.valueAsNumber;
        if (Number.isInteger(newWeight) && String(newWeight) !== weight) onChange(newWeight);
      }}
    />
  );
}
