interface TabsProps<Name extends string> {
  /** The name of the row of tabs for screen readers. */
  readonly label: string
  /** The text of each tab, by its name. */
  readonly tabs: Readonly<Record<Name, string>>
  readonly chosen: Name
  readonly onChoose: (name: Name) => void
}

/** Chooses the neighbouring tab with an arrow key. */
function onKey(event: KeyboardEvent): void {
  const tab = event.currentTarget as Element
  const neighbour = { ArrowLeft: tab.previousElementSibling, ArrowRight: tab.nextElementSibling }[event.key]
  if (neighbour === undefined) return
  event.preventDefault()
  if (!(neighbour instanceof HTMLElement)) return
  neighbour.focus()
  neighbour.click()
}

export function Tabs<Name extends string>({ label, tabs, chosen, onChoose }: TabsProps<Name>) {
  return (
    <div class="tabs" role="tablist" aria-label={label}>
      {(Object.keys(tabs) as Name[]).map((name) => (
        <button
          key={name}
          type="button"
          role="tab"
          aria-selected={name === chosen}
          onClick={() => onChoose(name)}
          onKeyDown={onKey}
        >
          {tabs[name]}
        </button>
      ))}
    </div>
  )
}
