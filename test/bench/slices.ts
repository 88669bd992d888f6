/**
 * Compares systems on a noisy machine. All of them stay up and warm, and the load alternates between them in
 * short slices. So the slices of one round meet nearly the same noise, and their ratio is far steadier than
 * their rates.
 */
import { readdirSync } from 'node:fs'
import { readFileOrEmpty } from '../../compare/process-cpu.ts'

/** A chain needs about this much load until its code is compiled. A shorter warm-up measures the compiler. */
export const WARM_UP_MS = 10_000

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

/** Divides each figure by that of the same round in `base`. */
export const ratiosOf = (figures: readonly number[], base: readonly number[]): number[] =>
  figures.map((figure, round) => figure / (base[round] ?? Number.NaN))

/** Returns the CPU time that all threads of a process have used, in microseconds. */
export const cpuUsOf = (pid: number): number =>
  readdirSync(`/proc/${pid}/task`)
    .map((task) => Number.parseInt(readFileOrEmpty(`/proc/${pid}/task/${task}/schedstat`), 10) || 0)
    .reduce((sum, ns) => sum + ns / 1000, 0)
