import { type ComponentChildren, createContext } from 'preact'
import { useContext } from 'preact/hooks'
import type { ProcessLayoutBox } from './geometry.ts'

/** A card that is narrower than this, in pixels, omits some details. */
const NARROW = 120

export type ProcessCardBounds = Pick<ProcessLayoutBox, 'x' | 'y' | 'width' | 'height'>

/** The names of the processes to highlight at the current step of a tutorial scenario. */
export const HighlightedProcessesContext = createContext<readonly string[]>([])

interface CardProps {
  readonly name: string
  /** The label for screen readers: the name of the process and its most important state. */
  readonly label: string
  readonly class: string
  readonly at: ProcessCardBounds
  readonly children: ComponentChildren
}

/** Draws one process of the figure at the position that the layout has given it. */
export function ProcessCard({ name, label, class: looks, at: { x, y, width, height }, children }: CardProps) {
  const look = useContext(HighlightedProcessesContext)
  const isLookedAt = look.includes(name.startsWith('coordinator') ? 'coordinators' : name)
  return (
    <section
      class={`card ${width < NARROW ? 'narrow' : ''} ${looks} ${isLookedAt ? 'looked-at' : ''}`}
      style={{ transform: `translate(${x}px, ${y}px)`, width: `${width}px`, height: `${height}px` }}
      aria-label={label}
      data-node={name}
    >
      {children}
    </section>
  )
}
