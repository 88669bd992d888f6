/** Counts the keys, bytes and requests of each slot when an operator requests it. */

import type { ServerResponse } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import * as v from 'valibot'
import { slotOfStoredKey } from '../../../chain/extensions/slots/slot-records.ts'
import { isReservedKey } from '../../../protocol/collections.ts'
import { asChainId, type Key } from '../../../protocol/ids.ts'
import { countSchema } from '../../../protocol/json.ts'
import { SLOT_COUNT, slotOfKey } from '../../../protocol/slots.ts'
import { asError } from '../../../runtime/as-error.ts'
import type { RouteHandler } from '../../../runtime/http/listener.ts'
import type { UncountedSnapshot } from '../../../storage/durable-store.ts'
import type { DataServer } from '../data-server.ts'
import { createHalfCorePause } from '../half-core-pause.ts'

/** A list with one number for each slot. */
export const countPerSlotSchema = v.array(countSchema)

export type SlotSizes = v.InferOutput<typeof slotSizesSchema>
/** The number of keys in each slot, and the bytes of its keys and values. */
export const slotSizesSchema = v.object({ keys: countPerSlotSchema, bytes: countPerSlotSchema })

/** `/slot-load` counts the clients' requests for this long. */
export const LOAD_SAMPLE_SECONDS = 3
/** The most requests that the two routes work on at once. Further ones get the status 503. */
const CONCURRENT_COUNTS_MAX = 4
const HEARTBEAT_EVERY_MS = 1000

export const zeroForEachSlot = (): number[] => new Array<number>(SLOT_COUNT).fill(0)

/**
 * Counts the keys and bytes of each slot in a snapshot, using about half of one core.
 *
 * @param onPage - called after each page. It may throw to abort the count.
 */
export async function measureSlotSizes(snapshot: UncountedSnapshot, onPage: () => void): Promise<SlotSizes> {
  const keys = zeroForEachSlot()
  const bytes = zeroForEachSlot()
  const pause = createHalfCorePause()
  let pageBeganAtMs = performance.now()
  for (const run of snapshot.runs()) {
    for (const { key, value } of run) {
      const slot = slotOfStoredKey(key)
      if (slot === null) continue
      if (!isReservedKey(key)) keys[slot] = (keys[slot] ?? 0) + 1
      bytes[slot] = (bytes[slot] ?? 0) + key.length + value.length
    }
    await pause(pageBeganAtMs)
    onPage()
    pageBeganAtMs = performance.now()
  }
  return { keys, bytes }
}

/**
 * Returns a function that sends `102 Processing` at most once a second, and throws if the client has
 * disconnected.
 */
export function createHttpProcessingHeartbeat(response: ServerResponse): () => void {
  let sentAtMs = performance.now()
  return () => {
    if (response.destroyed) throw new Error('the reader has disconnected')
    if (performance.now() - sentAtMs < HEARTBEAT_EVERY_MS) return
    sentAtMs = performance.now()
    response.writeProcessing()
  }
}

/** `/slot-sizes?chain=c0` answers with `SlotSizes`, and `/slot-load` with the requests for each slot. */
export function slotUsageRoutes(server: DataServer): Record<string, RouteHandler> {
  let running = 0
  const route =
    (count: (response: ServerResponse, query: URLSearchParams) => Promise<unknown>): RouteHandler =>
    async (_, response, query) => {
      running++
      try {
        if (running > CONCURRENT_COUNTS_MAX) throw new Error('slots are being counted here; try again later')
        const json = JSON.stringify(await count(response, query))
        response.writeHead(200, { 'content-type': 'application/json' }).end(json)
      } catch (error) {
        response.writeHead(503, { 'content-type': 'text/plain' }).end(`${asError(error).message}\n`)
      } finally {
        running--
      }
    }
  return {
    '/slot-sizes': route(async (response, query) => {
      const hosted = server.hosted(asChainId(query.get('chain') ?? ''))
      const snapshot = hosted?.status.serving ? hosted.store.openSnapshot() : null
      if (snapshot === null) throw new Error(`${server.id} does not serve that chain`)
      return measureSlotSizes(snapshot, createHttpProcessingHeartbeat(response)).finally(() =>
        snapshot.close(),
      )
    }),
    '/slot-load': route(async () => {
      const requests = zeroForEachSlot()
      const countKeys = (keys: readonly Key[]) => {
        for (const slot of keys.map(slotOfKey)) requests[slot] = (requests[slot] ?? 0) + 1
      }
      server.view.keyCounters.add(countKeys)
      await sleep(LOAD_SAMPLE_SECONDS * 1000, undefined, { ref: false })
      server.view.keyCounters.delete(countKeys)
      return requests
    }),
  }
}
