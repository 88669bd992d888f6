import type { System } from './system.ts'

/** Other projects' stores, by the names of their contenders. */
export const PEERS: Readonly<Record<string, System>> = {}
