import type { Problem, Recorder, Slice, SystemRecord } from '../../compare/results.ts'

/** A recorder that keeps everything in lists. */
export function keptResults() {
  const kept = {
    systems: [] as SystemRecord[],
    slices: [] as Slice[],
    problems: [] as Problem[],
    shares: [] as number[],
  }
  const recorder: Recorder = {
    system: (record) => void kept.systems.push(record),
    slice: (slice) => void kept.slices.push(slice),
    problem: (problem) => void kept.problems.push(problem),
    progress: (share) => void kept.shares.push(share),
  }
  return { ...kept, recorder }
}

/** Names the side of a slice. A star marks the control. */
export const sideOf = ({ contender, isControl }: Slice): string => (isControl ? `${contender}*` : contender)
