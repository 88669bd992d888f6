import { setTimeout as sleep } from 'node:timers/promises'
import { headers, type NatsConnection } from 'nats'
import type { Change, Client, Watch } from '../../client/index.ts'
import { StoreError } from '../../protocol/errors.ts'
import { keyChangeToJson } from '../../runtime/json-records.ts'
import { payloadBytesMax, withoutLongestValues } from './payload-limit.ts'

interface FeedPublisherOptions {
  readonly client: Client
  readonly cluster: string
  readonly logger: Record<'info' | 'warn', (fields: object, text: string) => void>
}

/** The pause after a failure, before the feed starts again. */
const FEED_RETRY_MS = 1_000
/** The part of the broker's payload limit that a feed message leaves for its headers. */
const HEADER_RESERVE_BYTES = 1024

/**
 * Publishes changes on `catenary.<cluster>.feed.<chain>` when they are committed. The broker does not store
 * them: a client that needs every change asks the gateway for `changes`, or lets JetStream store them.
 * Publishing begins in the constructor, and ends with `close`.
 */
export class FeedPublisher {
  readonly #connection: NatsConnection
  readonly #options: FeedPublisherOptions
  #closed = false
  #watch: Watch | null = null

  constructor(connection: NatsConnection, options: FeedPublisherOptions) {
    this.#connection = connection
    this.#options = options
    void this.#run()
  }

  async #run(): Promise<void> {
    const { client, logger } = this.#options
    /**
     * The log position up to which each chain's changes have reached the broker. While this is null,
     * the feed starts with the next new change.
     */
    let sentPositions: Readonly<Record<string, number>> | null = null
    /** Whether changes were missed, and the subscribers have not been told yet. */
    let hasUnreportedGap = false
    while (!this.#closed) {
      const watch: Watch = client.watch('', sentPositions === null ? {} : { fromSeq: sentPositions })
      this.#watch = watch
      try {
        await watch.ready()
        sentPositions = watch.positions
        if (hasUnreportedGap) await this.#publishGap(sentPositions)
        hasUnreportedGap = false
        logger.info({ positions: sentPositions }, 'publishing changes from this position')
        for (;;) {
          const page = await watch.nextPage()
          if (page.length === 0) return // the watch was closed
          this.#publish(page)
          await this.#connection.flush() // backpressure: wait for a slow broker
          sentPositions = watch.positions
        }
      } catch (error) {
        if (this.#closed) return
        watch.close()
        const isPositionLost = error instanceof StoreError && error.code === 'POSITION_LOST'
        if (isPositionLost) sentPositions = null
        hasUnreportedGap ||= isPositionLost
        logger.warn(
          { err: error },
          isPositionLost
            ? 'the feed has a gap, and starts again'
            : 'the feed is interrupted, and will continue at the same position',
        )
        await sleep(FEED_RETRY_MS)
      }
    }
  }

  /**
   * Tells the subscribers that the feed has a gap: changes before these log positions (one per chain) were
   * not published.
   */
  #publishGap(positions: Readonly<Record<string, number>>): Promise<void> {
    const payload = Buffer.from(JSON.stringify({ gap: true, positions }))
    this.#connection.publish(`catenary.${this.#options.cluster}.feed.gap`, payload)
    return this.#connection.flush()
  }

  /** Publishes one message per change. A value that is too large for the broker is left out. */
  #publish(changes: readonly Change[]): void {
    const { client, cluster } = this.#options
    // One log entry may hold several changes. They are numbered, so that each gets its own message id.
    const changeCounts = new Map<string, number>()
    for (const change of changes) {
      const { chain, epoch, seq } = change
      // Build a unique message id, because JetStream drops a message whose id it has already seen. The id
      // includes the cluster, because other clusters may share the stream. It includes the epoch, because a
      // chain may reuse a seq after it was reset.
      const entryId = `${client.clusterId}.${chain}.${epoch}.${seq}`
      const changeIndex = changeCounts.get(entryId) ?? 0
      changeCounts.set(entryId, changeIndex + 1)
      const json = keyChangeToJson(change)
      const [payload = json] = withoutLongestValues(
        [json],
        payloadBytesMax(this.#connection) - HEADER_RESERVE_BYTES,
      )
      const messageHeaders = headers()
      messageHeaders.set('Nats-Msg-Id', `${entryId}.${changeIndex}`)
      this.#connection.publish(`catenary.${cluster}.feed.${chain}`, Buffer.from(JSON.stringify(payload)), {
        headers: messageHeaders,
      })
    }
  }

  close(): void {
    this.#closed = true
    this.#watch?.close()
  }
}
