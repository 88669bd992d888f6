/** The messages on the network of the papers' figures, and what each of them costs. */
import type { ReplicaEvent } from '../../chain/events.ts'
import type { Failure, ReadResult, WriteResult } from '../../protocol/commands.ts'
import { resultBytes } from '../../protocol/entry.ts'
import type { ChainId, RequestId } from '../../protocol/ids.ts'
import type { MessagePrices } from '../../sim/kernel/network-model.ts'
import type { Costs } from './costs.ts'

export const LISTENER = 'store'

/** A message to a replica. */
export interface Packet {
  readonly chain: ChainId
  readonly event: ReplicaEvent
  /**
   * The factor for this packet's CPU and network costs, usually 1. Our protocol lets several reads share one
   * version query, but the CRAQ paper sends one per read. To imitate the paper, a query and its reply are
   * charged once for each read that they serve.
   */
  readonly weight: number
}

/** A message to a client. */
export interface Answer {
  readonly request: RequestId
  readonly result: WriteResult | ReadResult | Failure
  /** True: the read had to ask the tail. */
  readonly asked: boolean
}

export const pricesOf = (costs: Costs): MessagePrices => ({
  cardUs: (payload: Packet | Answer) =>
    ('event' in payload
      ? (costs.headerBytes + valueBytes(payload.event)) * payload.weight
      : costs.headerBytes + answerBytes(payload)) / costs.bytesPerUs,
  cpuUs: (payload: Packet | Answer) =>
    'event' in payload ? cpuUs(costs, payload.event) * payload.weight : 0,
})

function cpuUs(costs: Costs, event: ReplicaEvent): number {
  if (event.type === 'write') return costs.writeUs + valueBytes(event) * costs.byteUs
  if (event.type !== 'message') return costs.readUs
  const { message } = event
  if (message.type === 'append' && message.entries.length > 0)
    return message.entries.length * costs.appendUs + valueBytes(event) * costs.byteUs
  if (message.type === 'ack') return costs.ackUs
  if (message.type === 'version-query') return costs.queryUs
  return message.type === 'version-reply' ? costs.askUs : costs.messageUs
}

function valueBytes(event: ReplicaEvent): number {
  if (event.type === 'write') return event.command.type === 'put' ? event.command.value.length : 0
  if (event.type !== 'message') return 0
  const { message } = event
  if (message.type === 'append') return message.entries.reduce((sum, { writes }) => sum + bytesOf(writes), 0)
  return message.type === 'snapshot-page' ? bytesOf(message.items) : 0
}

const answerBytes = ({ result }: Answer): number =>
  result.type === 'values' || result.type === 'page' ? bytesOf(result.values) : resultBytes(result)

const bytesOf = (items: readonly ({ readonly value: Uint8Array | null } | null)[]): number =>
  items.reduce((sum, item) => sum + (item?.value?.length ?? 0), 0)
