import { type ComponentChildren, createContext } from 'preact'
import { useContext } from 'preact/hooks'
import type { Box } from './geometry.ts'

/** A card of a row that is so narrow leaves some things out. */
const NARROW = 120

export type CardBox = Pick<Box, 'x' | 'y' | 'width' | 'height'>

/** The names of the processes that a stop highlights. */
export const LookContext = createContext<readonly string[]>([])

interface CardProps {
  readonly name: string
  /** The name for screen readers, with what else is worth knowing. */
  readonly label: string
  readonly class: string
  readonly at: CardBox
  readonly children: ComponentChildren
}

/** One process of the figure, where the layout has put it. */
export function Card({ name, label, class: looks, at: { x, y, width, height }, children }: CardProps) {
  const look = useContext(LookContext)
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
