import { parseDescription } from '../../compare/description/description.ts'
import { experimentOf } from '../../compare/description/experiment.ts'
import type { Recorder, Slice } from '../../compare/results.ts'
import { simulate } from '../../compare/simulate/simulate.ts'

/** Simulates one start of a description. @throws {Error} something could not be measured. */
export async function simulatedSlices(description: object, signal = new AbortController().signal) {
  const experiment = experimentOf(parseDescription({ ...description, simulate: true, starts: 1 }))
  const slices: Slice[] = []
  const recorder: Recorder = {
    system: () => {},
    progress: () => {},
    slice: (slice) => slices.push(slice),
    problem: ({ contender, what }) => {
      throw new Error(`${contender}: ${what}`)
    },
  }
  await simulate(experiment, { recorder, signal })
  const of = (contender: string, point = 0): Slice => {
    const found = slices.find((one) => one.contender === contender && one.point === point && !one.isControl)
    if (found === undefined) throw new Error(`${contender} has no slice at point ${point}`)
    return found
  }
  return { slices, of }
}
