/**
 * One colour and one mark for each system, the same in every chart. The colours are of the Okabe-Ito family
 * and never the only sign: marks differ, stale reads are dashed, and lines carry their names.
 */

export interface Look {
  /** A class of style.ts that sets `--c`. */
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

/** Chooses the look of a line that stands for no system. */
export function lookNumber(index: number): Look {
  return LOOKS[index % LOOKS.length]?.[1] ?? OTHER
}
