/** Parses the `site` and `link` settings, which name groups of hosts and describe the links between them. */
import { ExperimentError } from './experiment-error.ts'
import { parseSweepParameterValue } from './parameters.ts'
import { sumOf } from './shares.ts'

/** The hosts that each name in a `site` or `link` setting stands for. */
export type HostGroups = ReadonlyMap<string, readonly string[]>

/** One value of the `link` setting. An amount is null if the text does not give it. */
export interface LinkRule {
  readonly first: readonly string[]
  /** The hosts at the other end. Null for a rule with one end, which applies to all links that leave it. */
  readonly second: readonly string[] | null
  readonly delayMs: number | null
  readonly jitterMs: number | null
  readonly megabits: number | null
}

const SITE_NAME = /^[\p{L}\p{N}][\p{L}\p{M}\p{N} ._()/-]{0,39}$/u
export const SITE_NAME_RULE = 'a name has up to 40 letters, digits, spaces, dots, hyphens and brackets'

export const isSiteName = (text: string): boolean => SITE_NAME.test(text)

/** Parses a text such as `east=n1,n2,client1`. @throws {ExperimentError} it is malformed. */
export function parseSite(text: string, groups: HostGroups): { site: string; hosts: string[] } {
  const [, site = '', list] = /^([^=]+)=(.+)$/.exec(text) ?? []
  if (list === undefined || !isSiteName(site))
    throw new ExperimentError(`site: write "${text}" as NAME=HOSTS, such as east=n1,n2,client1`)
  return { site, hosts: list.split(',').flatMap((name) => findHostGroup(groups, { name, setting: 'site' })) }
}

/** Parses a text such as `n5=20ms` or `east-west=40ms+-5ms,10Mbit`. @throws {ExperimentError} it is malformed. */
export function parseLinkRule(text: string, groups: HostGroups): LinkRule {
  const [, ends, list] = /^([^=]+)=(.+)$/.exec(text) ?? []
  const amounts =
    list
      ?.replace(/,?(±|\+\/?-)/, ',±')
      .replace(/^,/, '')
      .split(',') ?? []
  const delay = amounts.find((amount) => /^[^±]*[mu]s$/i.test(amount))
  const jitter = amounts.find((amount) => /^±.*[mu]s$/i.test(amount))?.slice(1)
  const bandwidth = amounts.find((amount) => /bit$/i.test(amount))
  const recognizedCount = [delay, jitter, bandwidth].filter((amount) => amount !== undefined).length
  if (ends === undefined || recognizedCount !== amounts.length)
    throw new ExperimentError(
      `link: write "${text}" like n5=20ms, n1=100Mbit, n1-n2=5ms,10Mbit or east-west=40ms+-5ms`,
    )
  const [first = [], second = null] = splitEnds(ends, groups).map((name) =>
    findHostGroup(groups, { name, setting: 'link' }),
  )
  if (first.length === 1 && second?.join() === first.join())
    throw new ExperimentError(`link: both ends of "${text}" are ${first[0]}`)
  return {
    first,
    second,
    delayMs: delay === undefined ? null : parseSweepParameterValue('delay', delay),
    jitterMs: jitter === undefined ? null : parseSweepParameterValue('delay', jitter),
    megabits: bandwidth === undefined ? null : parseSweepParameterValue('bandwidth', bandwidth),
  }
}

/** Finds the one or two names in a text such as `europe-west1-us-east4`. A name may have hyphens, too. */
function splitEnds(ends: string, groups: HostGroups): string[] {
  const pairs = Array.from(ends.matchAll(/-/g), ({ index }) => [ends.slice(0, index), ends.slice(index + 1)])
  const readings = [[ends], ...pairs]
  const known = readings.filter((names) => names.every((name) => groups.has(name)))
  if (known.length > 1)
    throw new ExperimentError(`link: "${ends}" can be read in two ways; give one of the sites another name`)
  // A reading with one known name lets the error name the other.
  return known[0] ?? readings.find((names) => names.some((name) => groups.has(name))) ?? [ends]
}

function findHostGroup(
  groups: HostGroups,
  { name, setting }: { name: string; setting: string },
): readonly string[] {
  const group = groups.get(name)
  if (group !== undefined) return group
  throw new ExperimentError(`${setting}: "${name}" is not one of ${[...groups.keys()].join(', ')}`)
}

/** Whether a rule applies to the link between two hosts, in either direction. */
export function appliesToLink({ first, second }: LinkRule, [one, other]: readonly [string, string]): boolean {
  const leads = (from: string, to: string) =>
    first.includes(from) && (second === null ? !first.includes(to) : second.includes(to))
  return leads(one, other) || leads(other, one)
}

/** Returns a text that is equal for all rules between the same two groups, in either direction. */
export const pairKey = ({ first, second }: Pick<LinkRule, 'first' | 'second'>): string | null =>
  second && [first.join(), second.join()].sort().join(' ')

/** Joins the rules for the same pair into one with their mean delay, because tables list both directions. */
export function mergeRepeatedPairs(rules: readonly LinkRule[]): LinkRule[] {
  return [...Map.groupBy(rules, (rule) => pairKey(rule) ?? rule).values()].flatMap((same) =>
    same.slice(0, 1).map((rule) => ({
      ...rule,
      delayMs: meanOfGiven(same.map(({ delayMs }) => delayMs)),
      jitterMs: meanOfGiven(same.map(({ jitterMs }) => jitterMs)),
      megabits: lowestLimit(same.map(({ megabits }) => megabits)),
    })),
  )
}

export function meanOfGiven(values: readonly (number | null)[]): number | null {
  const given = values.filter((value) => value !== null)
  return given.length === 0 ? null : sumOf(given) / given.length
}

export function lowestLimit(limits: readonly (number | null)[]): number | null {
  const given = limits.filter((limit) => limit !== null)
  return given.length === 0 ? null : Math.min(...given)
}
