import { parseExperimentDescription } from '../../workbench/compare/description/description.ts'
import { buildExperiment } from '../../workbench/compare/description/experiment.ts'
import type { ResultsRecorder, TimeSliceResult } from '../../workbench/compare/results.ts'
import { simulateExperiment } from '../../workbench/compare/simulate/simulate.ts'

/** Simulates one start of a description. @throws {Error} something could not be measured. */
export async function simulatedSlices(
  description: object,
  { signal = new AbortController().signal, inputs = {} } = {},
) {
  const experiment = buildExperiment(
    parseExperimentDescription({ ...description, simulate: true, starts: 1 }),
    inputs,
  )
  const slices: TimeSliceResult[] = []
  const recorder: ResultsRecorder = {
    system: () => {},
    progress: () => {},
    slice: (slice) => slices.push(slice),
    problem: ({ contender, what }) => {
      throw new Error(`${contender}: ${what}`)
    },
  }
  await simulateExperiment(experiment, { recorder, signal })
  const of = (contender: string, point = 0): TimeSliceResult => {
    const found = slices.find((one) => one.contender === contender && one.point === point && !one.isControl)
    if (found === undefined) throw new Error(`${contender} has no slice at point ${point}`)
    return found
  }
  return { slices, of }
}
