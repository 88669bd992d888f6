import { RedisClient } from './client.ts'
import type { RedisConnection } from './connection.ts'

/** A message that the server owes its client. */
export interface Debt {
  /** Number of pings that the server has answered since. */
  pings: number
  readonly what: string
}

const PING_MS = 400

/** A client that stays at one server, and relies on being told of changes while its connection stands. */
export abstract class ListeningClient extends RedisClient {
  /** The rule that a debt breaks if it is never paid. */
  protected abstract readonly rule: string
  /**
   * A server that has answered this many pings has had time enough to tell its client, or to notice that it
   * cannot. Pings count the time in which both run and reach each other, whatever is paused or cut.
   */
  protected abstract readonly pingsMax: number
  #connection: RedisConnection | null = null

  /** Does some work on the connection, and returns what the server owes now. */
  protected abstract work(connection: RedisConnection): Promise<readonly Debt[]>

  override start(): void {
    this.#connection = null
    super.start()
  }

  protected async round(): Promise<void> {
    await this.#listen()
  }

  protected async lastRound(): Promise<void> {
    while ((await this.#listen()) > 0);
  }

  /** @returns the number of debts. */
  async #listen(): Promise<number> {
    await this.sleep(PING_MS)
    if (!this.#connection?.isOpen) this.#connection = this.connectionTo(this.anyAddress('any port'))
    const connection = this.#connection
    if ((await connection.ask(['ping'])) === null) return 0
    const debts = await this.work(connection)
    if (!connection.isOpen) return 0
    const late = debts.find((debt) => ++debt.pings > this.pingsMax)
    if (late !== undefined)
      this.fail(
        this.rule,
        `${connection.address} has answered ${this.pingsMax} pings and not told ${late.what}`,
      )
    return debts.length
  }
}
