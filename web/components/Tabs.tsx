import type { ComponentChildren } from 'preact';

export interface TabsProps<T extends string> {
  /** Names the group, and must be unique on the page. */
  readonly label: string;
  readonly names: readonly T[];
  readonly selected: T;
  readonly onSelect: (name: T) => void;
  /** The content of the selected tab. */
  readonly children: ComponentChildren;
}

/** Tabs that follow the arrow keys, as in the ARIA Authoring Practices Guide. */
export function Tabs<T extends string>({ label, names, selected, onSelect, children }: TabsProps<T>) {
  const onKeyDown = (event: KeyboardEvent & { currentTarget: HTMLElement }) => {
    const offset = { ArrowLeft: names.length - 1, ArrowRight: 1 }[event.key];
    if (offset === undefined) return;
    const index = (names.indexOf(selected) + offset) % names.length;
    onSelect(names[index] ?? selected);
    event.currentTarget.querySelectorAll('button')[index]?.focus();
  };
  return (
    <div class="tabs">
      <div role="tablist" aria-label={label} onKeyDown={onKeyDown}>
        {names.map((name) => (
          <button
            type="button"
            role="tab"
            aria-selected={name === selected}
            tabIndex={name === selected ? 0 : -1}
            onClick={() => onSelect(name)}
          >
            {name}
          </button>
        ))}
      </div>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be reachable by keyboard (WCAG 2.1.1) */}
      <div role="tabpanel" aria-label={selected} tabIndex={0}>
        {children}
      </div>
    </div>
  );
}
