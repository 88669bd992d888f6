/** A client that publishes messages at any server, and checks the messages that it gets as a subscriber. */
import type { SimRedisClientConnection } from './connection.ts'
import type { PublishedMessageRecord } from './context.ts'
import { SIM_REDIS_PORT } from './listener.ts'
import { type ExpectedNotification, NotificationClient } from './notification-client.ts'
import { isErrorReply, isOutcomeUnknown, type RespReply, stringsInArrayReply } from './resp.ts'

const CHANNEL = 'ordered'
const PUBLISH_SCRIPT = `return redis.call('publish', '${CHANNEL}', ARGV[1])`
const ORDER_RULE = 'a message that is published after another was acknowledged arrives after it'

export class MessageClient extends NotificationClient {
  protected readonly rule = 'a subscriber that stays connected hears every acknowledged message'
  /** These pings take longer than 10 s, after which a server that is cut off disconnects its subscribers. */
  protected readonly pingsMax = 40
  /** The time at which the present subscription was confirmed. */
  #subscribedUs = Number.POSITIVE_INFINITY
  #received = new Set<PublishedMessageRecord>()
  #expected = new Map<PublishedMessageRecord, ExpectedNotification>()
  /** The message that was sent last, among those that were received. */
  #newestReceived: PublishedMessageRecord | null = null
  #publisher: SimRedisClientConnection | null = null

  protected greet(): void {}

  protected override onNotificationConnection(connection: SimRedisClientConnection): void {
    this.#subscribedUs = Number.POSITIVE_INFINITY
    this.#received = new Set()
    this.#expected = new Map()
    this.#newestReceived = null
    connection.onPush = (message) => this.#onMessage(stringsInArrayReply(message).at(-1) ?? '')
    connection.send(['hello', '3'])
    connection.send([this.rng.pick(['subscribe', 'psubscribe']), CHANNEL], (reply) => {
      if (reply === null || isErrorReply(reply)) connection.close()
      else this.#subscribedUs = this.context.nowUs
    })
  }

  protected work(): Promise<readonly ExpectedNotification[]> {
    if (this.context.phase !== 'ending' && this.rng.chance(0.5)) this.#publishSome()
    for (const message of this.#missing(Number.POSITIVE_INFINITY))
      if (!this.#expected.has(message)) this.#expected.set(message, { pings: 0, what: message.text })
    return Promise.resolve([...this.#expected.values()])
  }

  protected override async lastRound(): Promise<void> {
    for (const server of this.context.servers)
      await this.askUntilAccepted(`${server}:${SIM_REDIS_PORT}`, ['publish', 'anybody', this.name])
    await super.lastRound()
  }

  #publishSome(): void {
    if (!this.#publisher?.isOpen || this.rng.chance(0.3))
      this.#publisher = this.connectionTo(this.drawAddress('any port'))
    const { messages } = this.context
    for (let left = this.rng.between(1, 3); left > 0; left--) {
      const text = `message ${messages.size}`
      const message = { text, sentUs: this.context.nowUs, ackedUs: Infinity, isRefused: false }
      messages.set(text, message)
      const onReply = (reply: RespReply | null) => {
        if (reply === null || isOutcomeUnknown(reply)) return
        if (isErrorReply(reply)) message.isRefused = true
        else message.ackedUs = this.context.nowUs
      }
      const publish = ['publish', CHANNEL, text]
      const requests = this.rng.pick([
        [publish],
        [publish],
        [['eval', PUBLISH_SCRIPT, '0', text]],
        [['multi'], publish, ['exec']],
      ])
      for (const words of requests)
        this.#publisher.send(words, words === requests.at(-1) ? onReply : undefined)
    }
  }

  /**
   * Returns the messages that were sent after the subscription, were acknowledged before `beforeUs`, and
   * have not been received.
   */
  #missing(beforeUs: number): PublishedMessageRecord[] {
    return [...this.context.messages.values()].filter(
      (each) => each.sentUs > this.#subscribedUs && each.ackedUs < beforeUs && !this.#received.has(each),
    )
  }

  #onMessage(text: string): void {
    const message = this.context.messages.get(text)
    if (message === undefined || message.isRefused)
      return this.fail('a refused message does not arrive', text)
    if (this.#received.has(message))
      return this.fail('a message arrives at most once', `${text} has arrived twice`)
    const [missing] = this.#missing(message.sentUs)
    if (missing !== undefined)
      return this.fail(ORDER_RULE, `${text} has arrived, and ${missing.text} has not`)
    if (this.#newestReceived !== null && message.ackedUs < this.#newestReceived.sentUs)
      return this.fail(ORDER_RULE, `${text} has arrived after ${this.#newestReceived.text}`)
    if (this.#newestReceived === null || message.sentUs > this.#newestReceived.sentUs)
      this.#newestReceived = message
    this.#received.add(message)
    this.#expected.delete(message)
  }
}
