/** Finds JetStream streams that interfere with the gateway. */
import { type NatsConnection, NatsError } from 'nats'

const CHECK_EVERY_MS = 60_000
const REQUEST_TIMEOUT_MS = 2_000

interface StreamCheckOptions {
  readonly connection: NatsConnection
  readonly cluster: string
  readonly warn: (fields: object, text: string) => void
}

/**
 * Warns once about each JetStream stream that captures the gateway's request subjects. Such a stream
 * acknowledges every request that it stores, and clients receive that acknowledgement before the gateway's
 * real answer.
 */
export class StreamCheck {
  readonly #options: StreamCheckOptions
  readonly #warnedStreams = new Set<string>()
  readonly #timer: NodeJS.Timeout

  constructor(options: StreamCheckOptions) {
    this.#options = options
    this.#timer = setInterval(() => void this.#checkStreams(), CHECK_EVERY_MS).unref()
    void this.#checkStreams()
  }

  close(): void {
    clearInterval(this.#timer)
  }

  async #checkStreams(): Promise<void> {
    const { cluster } = this.#options
    const subjectPrefix = `catenary.${cluster}`
    try {
      const streams = await this.#findStreamsCapturing(`${subjectPrefix}.kv.*`)
      const advice = `limit its subjects to ${subjectPrefix}.feed.>`
      for (const stream of streams)
        this.#warnOnce(stream, `a stream answers requests in place of the gateway: ${advice}`)
    } catch (error) {
      // Stop checking if we may not list the streams. Any other failure may be temporary: JetStream may be
      // turned on later, or the broker may come back.
      if (error instanceof NatsError && error.isPermissionError()) this.close()
    }
  }

  #warnOnce(stream: string, text: string): void {
    if (this.#warnedStreams.has(stream)) return
    this.#warnedStreams.add(stream)
    this.#options.warn({ stream }, text)
  }

  async #findStreamsCapturing(subject: string): Promise<readonly string[]> {
    const { connection } = this.#options
    const query = JSON.stringify({ subject })
    const answer = await connection.request('$JS.API.STREAM.NAMES', query, { timeout: REQUEST_TIMEOUT_MS })
    const { streams } = answer.json<{ streams?: readonly string[] | null }>()
    return streams ?? []
  }
}
