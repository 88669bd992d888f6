/**
 * Serves the store to plain NATS clients in any language. Requests are JSON messages to a NATS micro service,
 * which `nats micro ls` lists. A gateway is a native client of the store and has no state, so any number of
 * them can share the work.
 */

import type { NatsConnection, Service, ServiceMsg } from 'nats'
import type { Client } from '../../client/index.ts'
import { StoreError } from '../../protocol/errors.ts'
import { checkClusterNodeOrSiteName } from '../../protocol/transport.ts'
import { withoutUrlLogin } from '../../protocol/url-login.ts'
import { errorToJson, httpStatusOfError } from '../../runtime/json-records.ts'
import { connectNats } from '../../transport/nats-connect.ts'
import { FeedPublisher } from './feed-publisher.ts'
import { payloadBytesMax, withoutLongestValues } from './payload-limit.ts'
import {
  type GatewayAnswer,
  type JsonObject,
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
  /** The version of Catenary, which `nats micro ls` shows. */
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
  /** Number of requests in progress. The name is a key in the JSON of `/status`, so it must not change. */
  readonly atWork: number
  /** Number of requests that have succeeded. */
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
const REQUESTS_IN_PROGRESS_MAX = 1024
/**
 * Maximum number of `changes` requests that may wait for a change at the same time. It is below
 * `REQUESTS_IN_PROGRESS_MAX`, to leave room for other requests.
 */
const WAITING_REQUESTS_MAX = REQUESTS_IN_PROGRESS_MAX / 2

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
      metadata: { format: endpoint.format },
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
  void followConnectionStatus(connection, options, (isConnected) => {
    connected = isConnected
  })
  return {
    subjects: Object.keys(NATS_GATEWAY_ENDPOINTS).map((name) => `catenary.${cluster}.kv.${name}`),
    status: () => ({ connected, ...requestHandler.counts }),
    async close() {
      streamCheck.close()
      feed?.close()
      await stopService(service)
      await connection.drain().catch(() => {}) // without the broker, nothing can be sent any more
      logger.info({ broker: withoutUrlLogin(url) }, 'the gateway has stopped')
    },
  }
}

/** Stops the service. Errors are ignored, because without the broker there is no service to stop. */
const stopService = (service: Service) => service.stop().catch(() => null)

/** Logs each loss and each return of the connection to the broker, and passes it on to `onChange`. */
async function followConnectionStatus(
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
  #inProgress = 0
  /** Number of `changes` requests in progress. */
  #waiting = 0
  #answered = 0
  #failed = 0

  constructor(connection: NatsConnection, { client, logger }: NatsGatewayOptions) {
    this.#connection = connection
    this.#client = client
    this.#logger = logger
  }

  get counts() {
    return { atWork: this.#inProgress, answered: this.#answered, failed: this.#failed }
  }

  #whyOverloaded(waitsForChanges: boolean): string | null {
    if (waitsForChanges && this.#waiting >= WAITING_REQUESTS_MAX)
      return `${WAITING_REQUESTS_MAX} requests wait for changes`
    if (this.#inProgress < REQUESTS_IN_PROGRESS_MAX) return null
    return `${REQUESTS_IN_PROGRESS_MAX} requests are in progress`
  }

  async onRequest(name: string, endpoint: NatsGatewayEndpoint, message: ServiceMsg): Promise<void> {
    const { waitsForChanges = false } = endpoint
    const refusal = this.#whyOverloaded(waitsForChanges)
    if (refusal !== null) {
      this.#failed++
      return respondError(message, new StoreError('OVERLOADED', `${refusal}; try again later`))
    }
    this.#inProgress++
    if (waitsForChanges) this.#waiting++
    try {
      const answer = await endpoint.answer(this.#client, parseGatewayRequest(endpoint, message.data))
      message.respond(encodeAnswer(answer, this.#connection))
      this.#answered++
    } catch (error) {
      this.#failed++
      if (error instanceof StoreError) return respondError(message, error)
      this.#logger.warn({ err: error, endpoint: name }, 'a request failed with an unexpected error')
      message.respondError(500, 'the request failed; the log of the gateway says why')
    } finally {
      this.#inProgress--
      if (waitsForChanges) this.#waiting--
    }
  }
}

/** Answers with the error as JSON. Its summary travels in a NATS header, so it must be one line. */
function respondError(message: ServiceMsg, error: StoreError): void {
  const summary = `${error.code}: ${error.message}`.replace(/[\r\n]+/g, ' ')
  message.respondError(httpStatusOfError(error), summary, Buffer.from(JSON.stringify(errorToJson(error))))
}

/**
 * Encodes an answer. In a list of changes, values that are too long are left out.
 * @throws {StoreError} `TOO_LARGE` if the answer exceeds the broker's limit.
 */
function encodeAnswer(answer: GatewayAnswer, connection: NatsConnection): Uint8Array {
  const bytesMax = payloadBytesMax(connection)
  const whole = Buffer.from(JSON.stringify(answer))
  if (whole.length <= bytesMax) return whole
  const { changes } = answer
  if (Array.isArray(changes)) {
    // The cast holds because only `readChanges` sets this field, to a list of objects.
    // Aim at half the limit, to leave room for the positions and for the changes that remain without values.
    const shorter = Buffer.from(
      JSON.stringify({
        ...answer,
        changes: withoutLongestValues(changes as JsonObject[], bytesMax / 2),
      }),
    )
    if (shorter.length <= bytesMax) return shorter
  }
  throw new StoreError(
    'TOO_LARGE',
    `the answer has ${whole.length} bytes; the broker allows ${bytesMax}: raise its max_payload, or use a native client`,
  )
}
