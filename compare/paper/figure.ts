import type { Figure } from '../results.ts'
import { type Costs, pace } from './costs.ts'

/** Options for making a figure. */
export interface FigureOptions {
  /** Fewer points and shorter runs: the shapes stay the same, the numbers are coarser. */
  readonly quick: boolean
  readonly costs: Costs
}

const PAPERS = {
  craq: 'Terrace and Freedman, Object Storage on CRAQ, USENIX ATC 2009',
  chain: 'van Renesse and Schneider, Chain Replication, OSDI 2004',
} as const

export type Points = readonly (readonly [number, number])[]

interface Drawn extends Omit<Figure, 'source' | 'how' | 'series'> {
  /** The lines of the figure. `paper` is absent if the paper gives no numbers. */
  readonly series: readonly { readonly name: string; readonly ours: Points; readonly paper?: Points }[]
}

/**
 * Builds the record of a figure that we have reproduced by simulation.
 *
 * @param from - the paper, and the number of the original figure in it.
 */
export function simulated(from: readonly [keyof typeof PAPERS, number], drawn: Drawn): Figure {
  const series = drawn.series.map((one) => ({ paper: null, ...one }))
  return { ...drawn, source: `${PAPERS[from[0]]}, figure ${from[1]}`, how: 'simulated', series }
}

/** A line with a point for each of these values of x. */
export const line = (xs: readonly number[], yOf: (x: number, i: number) => number): Points =>
  xs.map((x, i) => [x, yOf(x, i)])

/**
 * Chooses the x values to simulate: all of them or, in a quick run, only the first, the middle and the last.
 */
export function points(options: FigureOptions, all: readonly number[]): readonly number[] {
  if (!options.quick || all.length <= 3) return all
  return all.filter((_, i) => i === 0 || i === all.length - 1 || i === Math.floor(all.length / 2))
}

/**
 * Scales the paper's request rates up if the simulated machines are faster than the paper's, and rounds the
 * rates to two digits.
 */
export function pacedRates(options: FigureOptions, rates: readonly number[]): readonly number[] {
  const times = pace(options.costs)
  return points(options, rates).map((rate) => (times === 1 ? rate : Number((rate * times).toPrecision(2))))
}

export const rounded = (value: number, digits = 0): number => Math.round(value * 10 ** digits) / 10 ** digits
