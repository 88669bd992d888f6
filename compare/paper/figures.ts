/**
 * Reproduces the figures of the CRAQ and Chain Replication papers. Most figures run our real protocol code in
 * a simulation. A figure that is not about a protocol uses a small model instead.
 */
import type { Figure, Results } from '../results.ts'
import { measuredNumbers } from './calibrate.ts'
import { cr7 } from './chain-replication/placement.ts'
import { cr4 } from './chain-replication/single-chain.ts'
import { cr5, cr6 } from './chain-replication/volumes.ts'
import { type Costs, emulabCosts, measuredCosts } from './costs.ts'
import { craq10, craq11, craq12 } from './craq/failure.ts'
import { craq9 } from './craq/latency.ts'
import { craq4, craq5, craq6, craq7, craq8 } from './craq/throughput.ts'
import { craq13 } from './craq/wide-area.ts'
import type { FigureOptions } from './figure.ts'

type Make = (options: FigureOptions) => Figure | readonly Figure[]

/** Figures by id. `cr-4` and `craq-13` each produce several figures, whose ids have that prefix. */
const FIGURES: Readonly<Record<string, Make>> = {
  'craq-4': craq4,
  'craq-5': craq5,
  'craq-6': craq6,
  'craq-7': craq7,
  'craq-8': craq8,
  'craq-9': craq9,
  'craq-10': craq10,
  'craq-11': craq11,
  'craq-12': craq12,
  'craq-13': craq13,
  'cr-4': cr4,
  'cr-5': cr5,
  'cr-6': cr6,
  'cr-7': cr7,
}

export const PAPER_FIGURES: readonly string[] = Object.keys(FIGURES)

interface PaperFiguresOptions {
  /** Fewer points, shorter runs: seconds instead of a minute. Default: false. */
  readonly quick?: boolean
  /**
   * The CPU and network costs for simulating the CRAQ paper's figures. Default: those of that paper's
   * machines. The figures of the Chain Replication paper always use the costs that it assumes.
   */
  readonly costs?: Costs
  /** Ids from `PAPER_FIGURES`. Default: all. */
  readonly only?: readonly string[]
}

/**
 * Makes the figures one after the other. The next one is made only when the caller asks for it. The same
 * options give the same figures.
 *
 * @throws {RangeError} an id in `only` is not in `PAPER_FIGURES`.
 *
 * @example
 * for (const figure of paperFigures({ quick: true, only: ['craq-4'] })) print(figure)
 */
export function* paperFigures(options: PaperFiguresOptions = {}): Generator<Figure> {
  const ids = options.only ?? PAPER_FIGURES
  const makes = ids.map((id) => {
    const make = FIGURES[id]
    if (make === undefined) throw new RangeError(`no figure ${id}; there are ${PAPER_FIGURES.join(', ')}`)
    return make
  })
  for (const make of makes) {
    const made = make({ quick: options.quick ?? false, costs: options.costs ?? emulabCosts })
    if ('id' in made) yield made
    else yield* made
  }
}

/** Figures whose numbers depend on the machine. */
const MEASURED_FIGURES = ['craq-4', 'craq-5', 'craq-6', 'craq-8', 'craq-9']

/**
 * Simulates the figures of the CRAQ paper with the costs that a comparison has measured on this machine. The
 * paper's own points are left out, because they come from other machines. Yields nothing if `results` lacks
 * the cost of a read.
 */
export function* measuredFigures(results: Results, quick: boolean): Generator<Figure> {
  const numbers = measuredNumbers(results)
  if (numbers.readUs === undefined) return
  for (const figure of paperFigures({ quick, costs: measuredCosts(numbers), only: MEASURED_FIGURES }))
    yield {
      ...figure,
      id: `${figure.id}-here`,
      title: `${figure.title}, with costs of this machine`,
      series: figure.series
        .filter(({ ours }) => ours.length > 0)
        .map((series) => ({ ...series, paper: null })),
    }
}
