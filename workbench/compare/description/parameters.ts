/** The numeric settings of an experiment. Each is one value, or a list or range of values to sweep. */
import { ExperimentError } from './experiment-error.ts'

interface Parameter {
  /** The title of a chart's axis. */
  readonly title: string
  readonly min: number
  readonly max: number
  readonly isWhole: boolean
  /** The units that may follow a number, in lower case, each with the factor that converts it. */
  readonly units: Readonly<Record<string, number>>
  /** Formats a value for a table or an axis. */
  text(value: number): string
  /** Formats a value so that it is understood without the axis, such as `3 replicas`. */
  phrase(value: number): string
}

const COUNT_UNITS = { k: 1e3, m: 1e6 }
const formatCount = (value: number) => value.toLocaleString('en')

function formatBytes(value: number): string {
  if (value >= 1e6) return `${value / 1e6} MB`
  return value >= 1000 ? `${value / 1000} kB` : `${value} B`
}

function describeReadShare(percent: number): string {
  if (percent === 0) return 'only writes'
  return percent === 100 ? 'only reads' : `${percent} % reads`
}

function countParameter(title: string, singular: string, max: number): Parameter {
  const phrase = (value: number) => `${formatCount(value)} ${value === 1 ? singular : title}`
  return { title, min: 1, max, isWhole: true, units: COUNT_UNITS, text: formatCount, phrase }
}

/** A skew is the exponent of a Zipf distribution. 0 is uniform, and at 4 one key gets 92 % of requests. */
function skewParameter(title: string): Parameter {
  const phrase = (value: number) => `a ${title} of ${value}`
  return { title, min: 0, max: 4, isWhole: false, units: {}, text: String, phrase }
}

export const SWEEP_PARAMETERS = {
  replicas: countParameter('replicas', 'replica', 15),
  chains: countParameter('chains', 'chain', 64),
  reads: {
    title: 'share of reads',
    min: 0,
    max: 100,
    isWhole: false,
    units: { '%': 1 },
    text: (value) => `${value} %`,
    phrase: describeReadShare,
  },
  skew: skewParameter('skew'),
  writeSkew: skewParameter('write skew'),
  records: countParameter('keys', 'key', 10_000_000),
  values: {
    title: 'size of a value',
    min: 1,
    max: 1_000_000,
    isWhole: true,
    units: { b: 1, kb: 1e3, mb: 1e6 },
    text: formatBytes,
    phrase: (value) => `values of ${formatBytes(value)}`,
  },
  outstanding: countParameter('outstanding requests', 'outstanding request', 10_000),
  rate: countParameter('offered requests a second', 'offered request a second', 10_000_000),
  speed: {
    title: 'speed of the replay',
    min: 0.01,
    max: 1000,
    isWhole: false,
    units: { x: 1 },
    text: (value) => `${value}×`,
    phrase: (value) => `${value} times the recorded speed`,
  },
  clients: countParameter('clients', 'client', 64),
  delay: {
    title: 'delay of every link, one way',
    min: 0,
    max: 1000,
    isWhole: false,
    units: { ms: 1, us: 0.001 },
    text: (value) => `${value} ms`,
    phrase: (value) => (value === 0 ? 'no delay' : `${value} ms on every link`),
  },
  bandwidth: {
    title: 'bandwidth of each replica',
    min: 0.1,
    max: 1_000_000,
    isWhole: false,
    units: { kbit: 0.001, mbit: 1, gbit: 1000 },
    text: (value) => `${formatCount(value)} Mbit/s`,
    phrase: (value) => `${formatCount(value)} Mbit/s for each replica`,
  },
  cpu: {
    title: 'share of a core for each replica',
    min: 5,
    max: 100,
    isWhole: true,
    units: { '%': 1 },
    text: (value) => `${value} %`,
    phrase: (value) => `${value} % of a core for each replica`,
  },
} as const satisfies Record<string, Parameter>

export type SweepParameterName = keyof typeof SWEEP_PARAMETERS
export const SWEEP_PARAMETER_NAMES = Object.keys(SWEEP_PARAMETERS) as readonly SweepParameterName[]

/** A number, a list, or a text such as `1000`, `3,5,7`, `1k..50k` or `20ms`. */
export type SweepParameterInput = number | string | readonly (number | string)[]

/**
 * The most values that a wide range is divided into, unless it has to include more powers of ten. A range is
 * wide if it begins above 0 and spans at least a factor of ten.
 */
const RANGE_VALUES_MAX = 7
/** Any other range is divided into this many equal parts. */
const EVEN_PARTS = 5
/** The powers of ten from 0.001 to 10 million. */
const POWERS_OF_TEN = Array.from({ length: 11 }, (_, i) => 10 ** (i - 3))

/**
 * Returns the values of a parameter in ascending order, each once.
 *
 * @throws {ExperimentError} a value is not a number, has a wrong unit, is out of bounds, or is ambiguous.
 */
export function parseSweepParameterValues(name: SweepParameterName, given: SweepParameterInput): number[] {
  for (const item of [given].flat()) if (typeof item === 'string') refuseGroupedThousands(name, item)
  const items = [given].flat().flatMap((item) => String(item).split(','))
  if (items.length === 0) throw new ExperimentError(`${name}: the list is empty`)
  const values = items.flatMap((item) => {
    const ends = item.split('..').map((text) => parseSweepParameterValue(name, text))
    const [low = 0, high = low] = ends
    if (ends.length > 2 || high < low)
      throw new ExperimentError(`${name}: write the range "${item}" as LOWEST..HIGHEST`)
    return divideRange(low, high).map((value) => (SWEEP_PARAMETERS[name].isWhole ? Math.round(value) : value))
  })
  return [...new Set(values)].sort((a, b) => a - b)
}

/** A comma separates the values of a list, so `12,500` would silently become 12 and 500. */
function refuseGroupedThousands(name: SweepParameterName, text: string): void {
  const { max, isWhole }: Parameter = SWEEP_PARAMETERS[name]
  const refuse = (grouped: string, separator: string) => {
    const list = `, or "${grouped.replaceAll(',', ', ')}" in quotes for a list`
    const fix = `write ${grouped.replaceAll(separator, '')}${/,[1-9]/.test(grouped) ? list : ''}`
    throw new ExperimentError(`${name}: "${grouped}" looks like grouped thousands; ${fix}`)
  }
  for (const end of text.trim().split('..')) {
    if (isWhole && /^[1-9]\d{0,2}(\.\d{3})+$/.test(end)) refuse(end, '.')
    // `--reads 50,100` is a list, because 50100 is out of bounds. No value of a list is written as `000`.
    const grouped = /^[1-9]\d{0,2}(,\d{3})+(?![\d.,]| ?[km]$)/i.exec(end)?.[0]
    const padded = /\d+(,\d{3})*,0\d\d(?!\d)/.exec(end)?.[0]
    if (grouped !== undefined && Number(grouped.replaceAll(',', '')) <= max) refuse(grouped, ',')
    if (padded !== undefined) refuse(padded, ',')
  }
}

/** @throws {ExperimentError} the text is not a number, has a wrong unit, or is out of bounds. */
export function parseSweepParameterValue(name: SweepParameterName, text: string): number {
  const { min, max, isWhole, units }: Parameter = SWEEP_PARAMETERS[name]
  const [, digits, unit = ''] = /^(\d+(?:\.\d+)?) ?([a-z%]*)$/i.exec(text.trim()) ?? []
  const factor = unit === '' ? 1 : Object.entries(units).find(([known]) => known === unit.toLowerCase())?.[1]
  const value = rounded(Number(digits) * (factor ?? Number.NaN))
  if (value >= min && value <= max && (!isWhole || Number.isInteger(value))) return value
  const bounds = `from ${SWEEP_PARAMETERS[name].text(min)} to ${SWEEP_PARAMETERS[name].text(max)}`
  throw new ExperimentError(`${name}: "${text}" is not a ${isWhole ? 'whole ' : ''}number ${bounds}`)
}

/**
 * Divides a wide range at the densest series of round numbers that fits: 1, 2, 5, 10, or 1, 3, 10, or else
 * the powers of ten. It divides any other range evenly.
 */
function divideRange(low: number, high: number): number[] {
  if (low === high) return [low]
  if (low === 0 || high < 10 * low)
    return Array.from({ length: EVEN_PARTS + 1 }, (_, i) => rounded(low + ((high - low) * i) / EVEN_PARTS))
  const between = (factors: readonly number[]) =>
    POWERS_OF_TEN.flatMap((power) => factors.map((factor) => rounded(factor * power))).filter(
      (value) => value > low && value < high,
    )
  const fits = (values: readonly number[]) => [low, ...values, high].length <= RANGE_VALUES_MAX
  const inner = [between([1, 2, 5]), between([1, 3])].find(fits)
  return [low, ...(inner ?? between([1])), high]
}

/** Removes the error of binary fractions, so that 0.1 × 3 is 0.3. */
const rounded = (value: number) => Number(value.toPrecision(12))
