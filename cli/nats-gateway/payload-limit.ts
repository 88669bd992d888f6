/** Makes lists of changes fit into the largest message that the broker accepts. */
import type { NatsConnection } from 'nats'
import type { GatewayReply } from './requests.ts'

/** The `max_payload` of a broker that is not configured otherwise. */
const DEFAULT_PAYLOAD_BYTES_MAX = 1024 * 1024

export const payloadBytesMax = (connection: NatsConnection): number =>
  connection.info?.max_payload ?? DEFAULT_PAYLOAD_BYTES_MAX

/** Leaves out the longest values until the others fit into `bytesMax`. */
export function withoutLongestValues(changes: readonly GatewayReply[], bytesMax: number): GatewayReply[] {
  const lengthOf = (change: GatewayReply) => Buffer.byteLength(JSON.stringify(change))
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

const withoutValue = ({ value: _, valueBase64: __, ...rest }: GatewayReply): GatewayReply =>
  rest['deleted'] === true ? rest : { ...rest, valueOmitted: true }
