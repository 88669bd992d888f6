import * as v from 'valibot'
import { chainConfigSchema } from '../chain-config.ts'
import type { ClusterMap } from '../cluster.ts'
import { byName, ifValid, lenientObject, parseJsonOrThrow, port, type Schema } from '../json.ts'
import { CodecError } from './fields.ts'

const clusterMapSchema: Schema<ClusterMap> = lenientObject({
  clusterId: v.string(),
  readers: v.optional(v.picklist(['any', 'head', 'tail']), 'any'),
  delegates: ifValid(v.literal(true)),
  chains: v.array(chainConfigSchema),
  addresses: byName(v.object({ host: v.string(), port, zone: v.string() })),
})

const texts = new WeakMap<ClusterMap, string>()

/**
 * Encodes a map as JSON, as configurations are in their znodes. Each map is encoded once, however many ask
 * for it.
 */
export function clusterMapToJson(map: ClusterMap): string {
  const known = texts.get(map)
  if (known !== undefined) return known
  const text = JSON.stringify(map)
  texts.set(map, text)
  return text
}

/** @throws {CodecError} the text is no map. */
export const clusterMapFromJson = (json: string): ClusterMap =>
  parseJsonOrThrow(clusterMapSchema, json, (problem) => new CodecError(`not a cluster map: ${problem}`))
