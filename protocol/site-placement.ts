/** The cluster setting that says how many members of each chain belong in each site (CRAQ §3.1). */
import * as v from 'valibot'
import { isValidNodeId } from './ids.ts'
import { positiveCountSchema, type Schema } from './json.ts'

/** The head is in the first site of the list. An empty list means that there is no placement. */
export type SitePlacement = readonly { readonly site: string; readonly members: number }[]

const namesEachSiteOnce = (placement: SitePlacement) =>
  new Set(placement.map(({ site }) => site)).size === placement.length

export const placementSchema: Schema<SitePlacement> = v.pipe(
  v.array(v.object({ site: v.pipe(v.string(), v.check(isValidNodeId)), members: positiveCountSchema })),
  v.check((placement) => namesEachSiteOnce(placement)),
)

export const placementMemberCount = (placement: SitePlacement): number =>
  placement.reduce((sum, { members }) => sum + members, 0)

export const placementToText = (placement: SitePlacement): string =>
  placement.map(({ site, members }) => `${site}:${members}`).join(',') || 'none'

/** Parses a text such as `a:2,b:1`, or `none`. Returns null if it is not a valid placement. */
export function placementFromText(text: string): SitePlacement | null {
  const parts = text === 'none' ? [] : text.split(',')
  const placement = parts.map((part) => {
    const [, site = '', members] = /^(.*):(\d+)$/.exec(part) ?? []
    return { site, members: Number(members) }
  })
  return v.is(placementSchema, placement) ? placement : null
}
