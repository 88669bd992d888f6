/**
 * The colour and the marker of a system, which are the same in every chart. The colours come from the
 * Okabe-Ito palette. Colour is never the only cue: markers differ, stale reads are dashed, and lines are
 * labelled.
 */

export interface Look {
  /** A CSS class from style.ts, which sets the colour variable `--c`. */
  readonly className: string
  readonly mark: Mark
}

export type Mark = 'circle' | 'square' | 'diamond' | 'triangle' | 'down' | 'cross' | 'ring'

const LOOKS: readonly (readonly [prefix: string, look: Look])[] = [
  ['catenary-craq', { className: 'k-craq', mark: 'circle' }],
  ['catenary-raft', { className: 'k-raft', mark: 'square' }],
  ['catenary-primary', { className: 'k-primary', mark: 'diamond' }],
  ['catenary', { className: 'k-chain', mark: 'ring' }],
  ['etcd', { className: 'k-etcd', mark: 'square' }],
  ['zookeeper', { className: 'k-zookeeper', mark: 'diamond' }],
  ['jetstream', { className: 'k-jetstream', mark: 'triangle' }],
  ['redis', { className: 'k-redis', mark: 'down' }],
]
const OTHER: Look = { className: 'k-other', mark: 'cross' }

export function lookOf(system: string): Look {
  return LOOKS.find(([prefix]) => system.startsWith(prefix))?.[1] ?? OTHER
}

/** Chooses the look of a line that does not belong to a system. */
export function lookNumber(index: number): Look {
  return LOOKS[index % LOOKS.length]?.[1] ?? OTHER
}
