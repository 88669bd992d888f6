/** Makes lists of changes fit into the largest message that the broker accepts. */
import type { NatsConnection } from 'nats'
import type { JsonObject } from './requests.ts'

/** The `max_payload` of a broker that is not configured otherwise. */
const DEFAULT_PAYLOAD_BYTES_MAX = 1024 * 1024

export const payloadBytesMax = (connection: NatsConnection): number =>
  connection.info?.max_payload ?? DEFAULT_PAYLOAD_BYTES_MAX

/**
 * Removes the values of the longest changes, until the changes that keep their values fit into `bytesMax`.
 * A change that loses its value stays in the list, and its few remaining bytes are not counted.
 */
export function withoutLongestValues(changes: readonly JsonObject[], bytesMax: number): JsonObject[] {
  const lengthOf = (change: JsonObject) => Buffer.byteLength(JSON.stringify(change))
  const longestFirst = changes.map((change, index) => ({ index, length: lengthOf(change) }))
  longestFirst.sort((a, b) => b.length - a.length)
  let bytes = longestFirst.reduce((sum, { length }) => sum + length, 0)
  const omitted = new Set<number>()
  for (const { index, length } of longestFirst) {
    if (bytes <= bytesMax) break
    omitted.add(index)
    bytes -= length
  }
  return changes.map((change, index) => (omitted.has(index) ? withoutValue(change) : change))
}

/** Replaces the value of a change by `valueOmitted`. A deletion has no value, so it stays as it is. */
const withoutValue = ({ value: _, valueBase64: __, ...rest }: JsonObject): JsonObject =>
  rest['deleted'] === true ? rest : { ...rest, valueOmitted: true }
