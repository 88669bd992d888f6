import { SimRedisClient } from './client.ts'
import type { SimRedisClientConnection } from './connection.ts'

/**
 * A notification that the server must send to this client but has not sent yet, such as a cache invalidation
 * or a keyspace event.
 */
export interface ExpectedNotification {
  /** Number of pings that the server has answered since this notification became due. */
  pings: number
  /** A description of the notification, for the report of a failure. */
  readonly what: string
}

const PING_INTERVAL_MS = 400

/**
 * A client that stays connected to one server, and expects to be notified of changes while it is connected.
 */
export abstract class NotificationClient extends SimRedisClient {
  /** The rule that is violated if an expected notification never arrives. */
  protected abstract readonly rule: string
  /**
   * An expected notification must arrive before the server has answered this many pings. By then the server
   * must have sent it, or have noticed that it cannot. The deadline counts pings instead of time, so that it
   * does not run while the server is paused or cut off.
   */
  protected abstract readonly pingsMax: number
  #connection: SimRedisClientConnection | null = null

  /** Does some work on the connection, and returns the notifications that are still expected. */
  protected abstract work(connection: SimRedisClientConnection): Promise<readonly ExpectedNotification[]>

  /** Called with each new connection on which the client expects notifications. */
  protected onNotificationConnection(_connection: SimRedisClientConnection): void {}

  override start(): void {
    this.#connection = null
    super.start()
  }

  protected async round(): Promise<void> {
    await this.#pingAndCheck()
  }

  protected async lastRound(): Promise<void> {
    let expectedCount = await this.#pingAndCheck()
    while (expectedCount > 0) expectedCount = await this.#pingAndCheck()
  }

  /**
   * Pings the server, does one round of work, and fails the run if a notification is overdue. Returns how
   * many notifications are still expected.
   */
  async #pingAndCheck(): Promise<number> {
    await this.sleep(PING_INTERVAL_MS)
    if (!this.#connection?.isOpen) {
      this.#connection = this.connectionTo(this.drawAddress('any port'))
      this.onNotificationConnection(this.#connection)
    }
    const connection = this.#connection
    if ((await connection.ask(['ping'])) === null) return 0
    const expected = await this.work(connection)
    if (!connection.isOpen) return 0
    for (const notification of expected) {
      notification.pings++
      if (notification.pings <= this.pingsMax) continue
      this.fail(
        this.rule,
        `${connection.address} has answered ${this.pingsMax} pings, but has not sent ${notification.what}`,
      )
      break
    }
    return expected.length
  }
}
