import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'

interface MenuProps {
  /** The content of the button. */
  readonly label: ComponentChildren
  /** The name of the menu for screen readers. */
  readonly name: string
  readonly children: ComponentChildren
}

/** A button that opens a small panel. */
export function Menu({ label, name, children }: MenuProps) {
  const [open, setOpen] = useState(false)
  return (
    <div class="menu">
      <button
        type="button"
        aria-expanded={open}
        aria-label={name}
        title={name}
        onClick={() => setOpen(!open)}
      >
        {label}
      </button>
      {open && <MenuPanel onClose={() => setOpen(false)}>{children}</MenuPanel>}
    </div>
  )
}

/** The panel of a menu. It takes the focus. Escape, a click elsewhere, or a choice in it closes it. */
export function MenuPanel({
  onClose,
  children,
}: {
  readonly onClose: () => void
  readonly children: ComponentChildren
}) {
  const root = useRef<HTMLDivElement>(null)
  useLayoutEffect(() => {
    const opener = document.activeElement as HTMLElement | null
    root.current?.querySelector('button')?.focus({ preventScroll: true })
    const listening = new AbortController()
    const closeAndRestoreFocus = () => {
      onClose()
      opener?.focus({ preventScroll: true })
    }
    const onPointer = ({ target }: Event) => {
      const isInside = [root.current, opener].some(
        (element) => element !== document.body && element?.contains(target as Node),
      )
      if (!isInside) onClose()
    }
    const onClick = ({ target }: Event) => {
      if ((target as Element).closest('[data-closes]') !== null) closeAndRestoreFocus()
    }
    document.addEventListener('pointerdown', onPointer, listening)
    document.addEventListener('keydown', ({ key }) => key === 'Escape' && closeAndRestoreFocus(), listening)
    root.current?.addEventListener('click', onClick, listening)
    return () => listening.abort()
  }, [])
  return (
    <div class="menu-panel" ref={root}>
      {children}
    </div>
  )
}

/** A choice in a menu. Its attribute `data-closes` makes `MenuPanel` close after a click on it. */
export function MenuItem(props: {
  readonly onChoose: () => void
  readonly children: ComponentChildren
  /** Whether the choice is destructive, and is coloured as a warning. */
  readonly danger?: boolean
}) {
  return (
    <button
      type="button"
      data-closes
      class={props.danger === true ? 'choice danger' : 'choice'}
      onClick={props.onChoose}
    >
      {props.children}
    </button>
  )
}
