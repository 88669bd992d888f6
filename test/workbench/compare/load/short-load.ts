import type { LoadSpec } from '../../../../workbench/compare/load/load-spec.ts'
import { ycsbWorkload } from '../../../../workbench/compare/workload/workloads.ts'

/** Builds a short closed loop of reads. `change` overrides its fields. */
export const shortLoad = (change: Partial<LoadSpec> = {}): LoadSpec => ({
  workload: ycsbWorkload('C', { recordCount: 100, valueBytes: 10 }),
  loop: { type: 'closed', outstanding: 4 },
  leadInMs: 50,
  measureMs: 200,
  seed: 1,
  hasTimeline: false,
  ...change,
})
