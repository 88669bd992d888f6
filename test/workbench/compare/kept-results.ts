import type {
  ContenderProblem,
  ResultsRecorder,
  SystemDescription,
  TimeSliceResult,
} from '../../../workbench/compare/results.ts'

/** A recorder that keeps everything in lists. */
export function keptResults() {
  const kept = {
    systems: [] as SystemDescription[],
    slices: [] as TimeSliceResult[],
    problems: [] as ContenderProblem[],
    shares: [] as number[],
  }
  const recorder: ResultsRecorder = {
    system: (record) => void kept.systems.push(record),
    slice: (slice) => void kept.slices.push(slice),
    problem: (problem) => void kept.problems.push(problem),
    progress: (share) => void kept.shares.push(share),
  }
  return { ...kept, recorder }
}

/** Names the side of a slice. A star marks the control. */
export const sideOf = ({ contender, isControl }: TimeSliceResult): string =>
  isControl ? `${contender}*` : contender
