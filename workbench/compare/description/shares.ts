/** Divides the reads and the writes of an experiment among its clients. */
import { ExperimentError } from './experiment-error.ts'

export const REQUEST_KINDS = ['reads', 'writes'] as const
export type RequestKind = (typeof REQUEST_KINDS)[number]
export type ByRequestKind<Value> = Readonly<Record<RequestKind, Value>>

/** Each client's part of the reads and of the writes, `client1` first. Each list adds up to 1. */
export type ClientShares = ByRequestKind<readonly number[]>

/** The percentages of the sites that the `shares` setting names. */
export type SiteShares = ReadonlyMap<string, ByRequestKind<number>>

const PERCENT = String.raw`\s*(\d+(?:\.\d+)?) ?%?`
const SITE_SHARE = new RegExp(`^([^=]*[^= ]) *=${PERCENT}(?:/${PERCENT})?$`)
/** Rounded shares, such as three times 33, may miss 100 by this much for each site. */
const ROUNDING_PERCENT = 0.5

/**
 * Parses texts such as `east=80`, or `east=80/50` for 80 % of the reads and 50 % of the writes.
 *
 * @throws {ExperimentError} a text is malformed, or a site is named twice.
 */
export function parseSiteShares(texts: readonly string[]): SiteShares {
  const shares = new Map<string, ByRequestKind<number>>()
  for (const text of texts) {
    const [, site, reads, writes = reads] = SITE_SHARE.exec(text.trim()) ?? []
    if (site === undefined)
      throw new ExperimentError(`shares: write "${text}" like east=80, or east=80/50 for reads and writes`)
    if (shares.has(site)) throw new ExperimentError(`shares: ${site} is named twice`)
    shares.set(site, { reads: Number(reads), writes: Number(writes) })
  }
  return shares
}

/**
 * Gives the clients of a site equal parts of its share. The clients of all other sites share what is left.
 *
 * @param sites - the site of each client, or null.
 * @throws {ExperimentError} a site has no client, or the percentages do not add up.
 */
export function divideAmongClients(shares: SiteShares, sites: readonly (string | null)[]): ClientShares {
  for (const site of shares.keys()) findClientAtSite(sites, { site, setting: 'shares' })
  const given = sites.map((site) => (site === null ? undefined : shares.get(site)))
  const otherCount = given.filter((share) => share === undefined).length
  const divide = (kind: RequestKind) => {
    const total = sumOf([...shares.values()].map((share) => share[kind]))
    const excess = otherCount > 0 ? total - 100 : Math.abs(total - 100)
    if (excess > ROUNDING_PERCENT * shares.size)
      throw new ExperimentError(`shares: the ${kind} add up to ${total} %, and not to 100`)
    return normalized(
      given.map((share, client) =>
        share === undefined
          ? Math.max(0, 100 - total) / otherCount
          : share[kind] / sites.filter((site) => site === sites[client]).length,
      ),
    )
  }
  return { reads: divide('reads'), writes: divide('writes') }
}

/** Returns the index of the first client at a site. @throws {ExperimentError} there is none. */
export function findClientAtSite(
  sites: readonly (string | null)[],
  { site, setting }: { readonly site: string; readonly setting: string },
): number {
  if (sites.includes(site)) return sites.indexOf(site)
  const known = [...new Set(sites)].filter((one) => one !== null).join(', ')
  throw new ExperimentError(
    known === ''
      ? `${setting}: there are no sites; add --regions, --latencies or --site`
      : `${setting}: no client is at the site "${site}"; the clients are at ${known}`,
  )
}

export const sumOf = (values: readonly number[]): number => values.reduce((sum, value) => sum + value, 0)

/** Scales weights so that they add up to 1. If all are 0, the parts are equal. */
export function normalized(weights: readonly number[]): number[] {
  const total = sumOf(weights)
  return weights.map((weight) => (total === 0 ? 1 / weights.length : weight / total))
}
