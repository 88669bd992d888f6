import * as v from 'valibot'
import { chainConfigSchema } from '../chain-config.ts'
import type { ClusterMap } from '../cluster.ts'
import {
  countSchema,
  lenientObjectSchema,
  optionalIfValid,
  parseJsonOrThrow,
  portSchema,
  recordSchema,
  type Schema,
} from '../json.ts'
import { CodecError } from './field-reader.ts'

const clusterMapSchema: Schema<ClusterMap> = lenientObjectSchema({
  clusterId: v.string(),
  generation: optionalIfValid(countSchema),
  writers: v.exactOptional(v.picklist(['head', 'any'])),
  readers: v.optional(v.picklist(['any', 'head', 'tail']), 'any'),
  delegates: optionalIfValid(v.literal(true)),
  answersEarly: optionalIfValid(v.literal(true)),
  chains: v.array(chainConfigSchema),
  addresses: recordSchema(
    lenientObjectSchema({
      host: v.string(),
      port: portSchema,
      zone: v.string(),
      site: optionalIfValid(v.string()),
    }),
  ),
})

const jsonByMap = new WeakMap<ClusterMap, string>()

/** Encodes a cluster map as JSON. The text is cached, so each map is encoded only once. */
export function clusterMapToJson(map: ClusterMap): string {
  const cached = jsonByMap.get(map)
  if (cached !== undefined) return cached
  const json = JSON.stringify(map)
  jsonByMap.set(map, json)
  return json
}

/** @throws {CodecError} the text is not a cluster map. */
export const clusterMapFromJson = (json: string): ClusterMap =>
  parseJsonOrThrow(clusterMapSchema, json, (problem) => new CodecError(`not a cluster map: ${problem}`))
