import type { Load } from '../../../compare/load/task.ts'
import { ycsb } from '../../../compare/workload/workloads.ts'

/** Builds a short closed loop of reads. `change` overrides its fields. */
export const shortLoad = (change: Partial<Load> = {}): Load => ({
  workload: ycsb('C', { recordCount: 100, valueBytes: 10 }),
  loop: { type: 'closed', outstanding: 4 },
  leadInMs: 50,
  measureMs: 200,
  seed: 1,
  hasTimeline: false,
  ...change,
})
