/**
 * Compares systems on a noisy machine. All of them stay up and warm, and the load alternates between them in
 * short slices. So the slices of one round meet nearly the same noise, and their ratio is far steadier than
 * their rates.
 */
import { readdirSync } from 'node:fs'
import { warmUpUntilLevel } from '../../workbench/compare/measure/warm-up.ts'
import { readFileOrEmpty } from '../../workbench/compare/process-cpu.ts'

/** A chain needs at least this much load until its code is compiled, and often several times as much. */
const WARM_UP_MS = { min: 10_000, max: 120_000 }

/**
 * Runs slices of `sliceMs` on the sides until their rates are level, and warns if one never is.
 *
 * @param runSlice - returns the rate of the side.
 */
export async function warmUp<Side>(
  sides: readonly Side[],
  sliceMs: number,
  runSlice: (side: Side) => Promise<number>,
): Promise<void> {
  const slicesMin = Math.ceil(WARM_UP_MS.min / sliceMs)
  const slicesMax = Math.ceil(WARM_UP_MS.max / sliceMs)
  const cold = await warmUpUntilLevel(sides, { slicesMin, slicesMax }, runSlice)
  if (cold.length > 0) console.log('A side was still getting faster after its warm-up. Trust no ratio.')
}

/**
 * Measures one slice of each side in every round. Every second round goes backwards, so that no side always
 * follows the same one.
 *
 * @returns the slices of each side, in the order of the rounds.
 */
export async function inSlices<Side, Slice>(
  sides: readonly Side[],
  rounds: number,
  measure: (side: Side) => Promise<Slice>,
): Promise<Slice[][]> {
  const all = sides.map((side) => ({ side, slices: [] as Slice[] }))
  for (let round = 0; round < rounds; round++)
    for (const { side, slices } of round % 2 === 0 ? all : [...all].reverse())
      slices.push(await measure(side))
  return all.map(({ slices }) => slices)
}

/** Returns the CPU time that all threads of a process have used, in microseconds. */
export const cpuUsOf = (pid: number): number =>
  readdirSync(`/proc/${pid}/task`)
    .map((task) => Number.parseInt(readFileOrEmpty(`/proc/${pid}/task/${task}/schedstat`), 10) || 0)
    .reduce((sum, ns) => sum + ns / 1000, 0)
