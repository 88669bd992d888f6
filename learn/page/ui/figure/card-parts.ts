import { type ComponentType, createContext } from 'preact'
import type { ProcessView } from '../../board/view.ts'
import { type NodeKind, NodeMenu } from './node-menu.tsx'

/** The parts of a card that differ between a run in this page and real processes. */
export interface CardParts {
  /** The name, and perhaps what can be done to the process. */
  readonly Name: ComponentType<{ readonly node: ProcessView; readonly kind: NodeKind }>
  /** The bottom of the card: what is known beyond what is drawn. */
  readonly More: ComponentType<{ readonly name: string }> | null
}

export const CardPartsContext = createContext<CardParts>({ Name: NodeMenu, More: null })
