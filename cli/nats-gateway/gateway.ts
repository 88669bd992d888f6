/**
 * Serves the store to plain NATS clients in any language. Requests are JSON messages to a NATS micro service,
 * which `nats micro ls` lists. A gateway is a native client of the store and has no state, so any number of
 * them can share the work.
 */

import { headers, type NatsConnection, type Service, type ServiceMsg } from 'nats'
import type { Change, Client, Watch } from '../../client/index.ts'
import { StoreError } from '../../protocol/errors.ts'
import { checkClusterNodeOrSiteName } from '../../protocol/transport.ts'
import { withoutUrlLogin } from '../../protocol/url-login.ts'
import { errorToJson, httpStatusOfError, keyChangeToJson } from '../../runtime/json-records.ts'
import { connectNats } from '../../transport/nats-connect.ts'
import {
  type GatewayReply,
  NATS_GATEWAY_ENDPOINTS,
  type NatsGatewayEndpoint,
  parseGatewayRequest,
} from './requests.ts'
import { StreamCheck } from './stream-check.ts'

interface NatsGatewayOptions {
  readonly client: Client
  /** The URL of the NATS broker, in the format that `parseNatsUrl` reads. */
  readonly url: string
  readonly cluster: string
  readonly version: string
  /** Whether to publish every change. Enable this on only one gateway of a cluster. */
  readonly feed: boolean
  readonly logger: {
    info(fields: object, text: string): void
    warn(fields: object, text: string): void
  }
}

export interface NatsGatewayStatus {
  /** Whether the gateway has a connection to the broker. */
  readonly connected: boolean
  /** Number of requests that are still being processed. */
  readonly atWork: number
  readonly answered: number
  /** Number of requests that were answered with an error. */
  readonly failed: number
}

export interface NatsGateway {
  readonly subjects: readonly string[]
  status(): NatsGatewayStatus
  close(): Promise<void>
}

/** Maximum number of requests in progress. Further requests are answered with OVERLOADED. */
const AT_WORK_MAX = 1024
/**
 * Maximum number of `changes` requests that may wait for a change at the same time. It is below
 * `AT_WORK_MAX`, to leave room for other requests.
 */
const WAITING_MAX = AT_WORK_MAX / 2
const FEED_RETRY_MS = 1_000
/** The part of the broker's payload limit that a feed message leaves for its headers. */
const HEADER_RESERVE_BYTES = 1024

/**
 * Serves `catenary.<cluster>.kv.get`, `put`, `delete`, `cas`, `incr` and `changes`. With `feed`, it also
 * publishes on `catenary.<cluster>.feed.<chain>`.
 * @throws {StoreError} as `connectNats` does.
 */
export async function openNatsGateway(options: NatsGatewayOptions): Promise<NatsGateway> {
  checkClusterNodeOrSiteName('cluster', options.cluster)
  const { cluster, url, logger } = options
  const connection = await connectNats({ url, name: `catenary ${cluster} gateway` })
  const service = await connection.services.add({
    name: `catenary-${cluster}`,
    version: options.version,
    description: `The key-value store ${cluster}: JSON requests, linearizable answers`,
  })
  const group = service.addGroup(`catenary.${cluster}.kv`)
  const requestHandler = new RequestHandler(connection, options)
  for (const [name, endpoint] of Object.entries(NATS_GATEWAY_ENDPOINTS)) {
    group.addEndpoint(name, {
      metadata: { format: endpoint.describe },
      handler: (error, message) => {
        if (error === null) void requestHandler.onRequest(name, endpoint, message)
      },
    })
  }
  const feed = options.feed ? new FeedPublisher(connection, options) : null
  await connection.flush()
  const streamCheck = new StreamCheck({
    connection,
    cluster,
    warn: (fields, text) => logger.warn(fields, text),
  })
  let connected = true
  void reportConnection(connection, options, (isConnected) => {
    connected = isConnected
  })
  return {
    subjects: Object.keys(NATS_GATEWAY_ENDPOINTS).map((name) => `catenary.${cluster}.kv.${name}`),
    status: () => ({ connected, ...requestHandler.counts }),
    async close() {
      streamCheck.close()
      feed?.close()
      await stopService(service)
      await connection.drain().catch(() => {})
      logger.info({ broker: withoutUrlLogin(url) }, 'the gateway has stopped')
    },
  }
}

/** Ignore errors: without the broker there is no service to stop. */
const stopService = (service: Service) => service.stop().catch(() => null)

async function reportConnection(
  connection: NatsConnection,
  { logger, url }: NatsGatewayOptions,
  onChange: (connected: boolean) => void,
): Promise<void> {
  const broker = withoutUrlLogin(url)
  for await (const { type } of connection.status()) {
    if (type === 'disconnect' || type === 'reconnect') onChange(type === 'reconnect')
    if (type === 'disconnect') logger.warn({ broker }, 'the broker was lost: connecting again')
    else if (type === 'reconnect') logger.info({ broker }, 'connected to a broker again')
  }
}

/** Answers requests, a limited number at a time. */
class RequestHandler {
  readonly #connection: NatsConnection
  readonly #client: Client
  readonly #logger: NatsGatewayOptions['logger']
  #atWork = 0
  /** Number of waiting requests for changes. */
  #waiting = 0
  #answered = 0
  #failed = 0

  constructor(connection: NatsConnection, { client, logger }: NatsGatewayOptions) {
    this.#connection = connection
    this.#client = client
    this.#logger = logger
  }

  get counts() {
    return { atWork: this.#atWork, answered: this.#answered, failed: this.#failed }
  }

  #refusalOf(waits: boolean): string | null {
    if (waits && this.#waiting >= WAITING_MAX) return `${WAITING_MAX} requests wait for changes`
    return this.#atWork >= AT_WORK_MAX ? `${AT_WORK_MAX} requests are in progress` : null
  }

  async onRequest(name: string, endpoint: NatsGatewayEndpoint, message: ServiceMsg): Promise<void> {
    const waits = name === 'changes'
    const refusal = this.#refusalOf(waits)
    if (refusal !== null) {
      this.#failed++
      return respondError(message, new StoreError('OVERLOADED', `${refusal}; try again later`))
    }
    this.#atWork++
    if (waits) this.#waiting++
    try {
      const reply = await endpoint.answer(this.#client, parseGatewayRequest(endpoint, message.data))
      message.respond(encode(reply, this.#connection))
      this.#answered++
    } catch (error) {
      this.#failed++
      if (error instanceof StoreError) return respondError(message, error)
      this.#logger.warn({ err: error, endpoint: name }, 'a request failed with an unexpected error')
      message.respondError(500, 'the request failed; the log of the gateway says why')
    } finally {
      this.#atWork--
      if (waits) this.#waiting--
    }
  }
}

function respondError(message: ServiceMsg, error: StoreError): void {
  const summary = `${error.code}: ${error.message}`.replace(/[\r\n]+/g, ' ')
  message.respondError(httpStatusOfError(error), summary, Buffer.from(JSON.stringify(errorToJson(error))))
}

const payloadMax = (connection: NatsConnection) => connection.info?.max_payload ?? 1024 * 1024

/**
 * Encodes a reply. In a list of changes, values that are too long are left out.
 * @throws {StoreError} `TOO_LARGE` if the reply exceeds the broker's limit.
 */
function encode(reply: GatewayReply, connection: NatsConnection): Uint8Array {
  const replyBytesMax = payloadMax(connection)
  const whole = Buffer.from(JSON.stringify(reply))
  if (whole.length <= replyBytesMax) return whole
  const { changes } = reply
  if (Array.isArray(changes)) {
    const shorter = Buffer.from(
      JSON.stringify({
        ...reply,
        changes: withoutLongestValues(changes as GatewayReply[], replyBytesMax / 2),
      }),
    )
    if (shorter.length <= replyBytesMax) return shorter
  }
  throw new StoreError(
    'TOO_LARGE',
    `the answer has ${whole.length} bytes; the broker allows ${replyBytesMax}: raise its max_payload, or use a native client`,
  )
}

/** Leaves out the longest values until the others fit into `bytesMax`. */
function withoutLongestValues(changes: readonly GatewayReply[], bytesMax: number): GatewayReply[] {
  const lengthOf = (change: GatewayReply) => JSON.stringify(change).length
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

/**
 * Publishes changes when they are committed. The broker does not store them: a client that needs every change
 * asks for `changes`, or lets JetStream store them.
 */
class FeedPublisher {
  readonly #connection: NatsConnection
  readonly #options: NatsGatewayOptions
  #closed = false
  #watch: Watch | null = null

  constructor(connection: NatsConnection, options: NatsGatewayOptions) {
    this.#connection = connection
    this.#options = options
    void this.#run()
  }

  async #run(): Promise<void> {
    const { client, logger } = this.#options
    /**
     * For each chain, the log position up to which its changes have reached the broker. While this is null,
     * the feed starts with the next new change.
     */
    let sentPositions: Readonly<Record<string, number>> | null = null
    let hasGap = false
    while (!this.#closed) {
      const watch: Watch = client.watch('', sentPositions === null ? {} : { fromSeq: sentPositions })
      this.#watch = watch
      try {
        await watch.ready()
        sentPositions = watch.positions
        if (hasGap) await this.#publishGap(sentPositions)
        hasGap = false
        logger.info({ positions: sentPositions }, 'publishing changes from this position')
        for (;;) {
          const page = await watch.nextPage()
          if (page.length === 0) return
          this.#publish(page)
          await this.#connection.flush() // backpressure: wait for a slow broker
          sentPositions = watch.positions
        }
      } catch (error) {
        if (this.#closed) return
        watch.close()
        const isLost = error instanceof StoreError && error.code === 'POSITION_LOST'
        if (isLost) sentPositions = null
        hasGap ||= isLost
        logger.warn(
          { err: error },
          isLost
            ? 'the feed has a gap, and starts again'
            : 'the feed is interrupted, and will continue at the same position',
        )
        await new Promise((resolve) => setTimeout(resolve, FEED_RETRY_MS))
      }
    }
  }

  /**
   * Tells the subscribers that the feed has a gap: changes before these log positions (one per chain) were
   * not published.
   */
  #publishGap(positions: Readonly<Record<string, number>>): Promise<void> {
    const body = Buffer.from(JSON.stringify({ gap: true, positions }))
    this.#connection.publish(`catenary.${this.#options.cluster}.feed.gap`, body)
    return this.#connection.flush()
  }

  #publish(changes: readonly Change[]): void {
    const { client, cluster } = this.#options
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
        payloadMax(this.#connection) - HEADER_RESERVE_BYTES,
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
