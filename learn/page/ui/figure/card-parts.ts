import { type ComponentType, createContext } from 'preact'
import type { ProcessView } from '../../board/view.ts'
import { FaultInjectionMenu, type ProcessCardKind } from './node-menu.tsx'

/** The parts of a card that differ between simulated and real processes. */
export interface ProcessCardSubcomponents {
  /** Draws the name of the process, and possibly a menu of actions. */
  readonly Name: ComponentType<{ readonly node: ProcessView; readonly kind: ProcessCardKind }>
  /** Draws additional details at the bottom of the card. */
  readonly More: ComponentType<{ readonly name: string }> | null
}

export const CardSubcomponentsContext = createContext<ProcessCardSubcomponents>({
  Name: FaultInjectionMenu,
  More: null,
})
