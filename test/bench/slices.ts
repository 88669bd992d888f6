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
 * Lets the sides take turns of `turnMs` until their rates are level, and warns if one never is.
 *
 * @param turn - returns the rate of the side.
 */
export async function warmUp<Side>(
  sides: readonly Side[],
  turnMs: number,
  turn: (side: Side) => Promise<number>,
): Promise<void> {
  const turns = { turnsMin: Math.ceil(WARM_UP_MS.min / turnMs), turnsMax: Math.ceil(WARM_UP_MS.max / turnMs) }
  const cold = await warmUpUntilLevel(sides, turns, turn)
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
