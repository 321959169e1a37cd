export interface WeightProps {
  readonly label: string;
  readonly weight: string;
  readonly change: (to: number) => void;
}

/** An input for a real server's weight. The change applies to all directors on Enter or blur. */
export function Weight({ label, weight, change }: WeightProps) {
  return (
    <input
      class="weight"
      type="number"
      min="0"
      max="65535"
      aria-label={label}
      defaultValue={weight}
      onChange={(event) => {
        const to = event.currentTarget.valueAsNumber;
        if (Number.isInteger(to) && String(to) !== weight) change(to);
      }}
    />
  );
}
