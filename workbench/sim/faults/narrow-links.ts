/** Links of low bandwidth to and from data servers. A message waits until the bytes before it have passed. */

import type { MessageBatch } from '../../../protocol/codec/batch.ts'
import { encodeClientPayloads, encodeServerToClientPayloads } from '../../../protocol/codec/client-codec.ts'
import { encodePeerPayloads } from '../../../protocol/codec/peer-codec.ts'
import { FRAME_HEADER_BYTES } from '../../../protocol/frame.ts'
import { linkKey } from '../kernel/network.ts'
import type { TransmissionCostModel } from '../kernel/network-model.ts'
import type { VirtualTimeScheduler } from '../kernel/scheduler.ts'
import { DATA_SERVER_LISTENER_NAME } from '../server/sim-data-server.ts'

interface NarrowLink {
  readonly bytesPerUs: number
  /** The functions that let the waiting messages leave, oldest first. */
  readonly waiting: (() => void)[]
  /** All bytes that were sent since the link became narrow, including those that still wait. */
  sentBytes: number
  /** When the last byte that was sent will have passed. */
  freeAtUs: number
}

export class NarrowLinks implements TransmissionCostModel {
  readonly #scheduler: VirtualTimeScheduler
  readonly #links = new Map<string, NarrowLink>()

  constructor(scheduler: VirtualTimeScheduler) {
    this.#scheduler = scheduler
  }

  /** Narrows one direction of a link. @returns false if it is narrow already. */
  narrow(from: string, to: string, bytesPerSecond: number): boolean {
    const key = linkKey(from, to)
    if (this.#links.has(key)) return false
    this.#links.set(key, { bytesPerUs: bytesPerSecond / 1e6, waiting: [], sentBytes: 0, freeAtUs: 0 })
    return true
  }

  /** Removes the limit of one direction. Its waiting messages leave at once. */
  widen(from: string, to: string): void {
    this.#widen(linkKey(from, to))
  }

  widenAll(): void {
    for (const key of [...this.#links.keys()]) this.#widen(key)
  }

  #widen(key: string): void {
    for (const leave of this.#links.get(key)?.waiting.splice(0) ?? []) leave()
    this.#links.delete(key)
  }

  carry(
    { from, to, listener, payload }: Parameters<TransmissionCostModel['carry']>[0],
    leave: () => void,
  ): null {
    const link = this.#link(from, to)
    if (link === undefined || listener !== DATA_SERVER_LISTENER_NAME) {
      leave()
      return null
    }
    // The connections of a data server carry batches, either encoded or by reference.
    const bytes =
      payload instanceof Uint8Array
        ? FRAME_HEADER_BYTES + payload.length
        : wireBytesOf(payload as MessageBatch)
    link.sentBytes += bytes
    link.freeAtUs = Math.max(link.freeAtUs, this.#scheduler.nowUs) + bytes / link.bytesPerUs
    link.waiting.push(leave)
    this.#scheduler.at(Math.ceil(link.freeAtUs), () => link.waiting.shift()?.())
    return null
  }

  waitingBytes(from: string, to: string): number {
    const link = this.#link(from, to)
    return link === undefined ? 0 : Math.max(0, link.freeAtUs - this.#scheduler.nowUs) * link.bytesPerUs
  }

  passedBytes(from: string, to: string): number {
    return (this.#link(from, to)?.sentBytes ?? 0) - this.waitingBytes(from, to)
  }

  #link(from: string, to: string): NarrowLink | undefined {
    return this.#links.size === 0 ? undefined : this.#links.get(linkKey(from, to))
  }
}

/** Returns the size of a batch on a real connection. */
export function wireBytesOf(batch: MessageBatch): number {
  return encodeBatch(batch).reduce((bytes, { length }) => bytes + FRAME_HEADER_BYTES + length, 0)
}

function encodeBatch(batch: MessageBatch): readonly Uint8Array[] {
  if (batch.type === 'server') return encodeServerToClientPayloads(batch.messages)
  if (batch.type === 'client') return encodeClientPayloads(batch.messages, batch.cluster)
  return encodePeerPayloads(batch.items, batch.cluster)
}
