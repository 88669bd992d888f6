/**
 * A client that pipelines a steady stream of writes, like one whose connection is shared by many callers. Its
 * writes must commit in the order of its calls.
 */
import { asKey } from '../../../protocol/ids.ts'
import { rangesContainSlot, slotOfKey } from '../../../protocol/slots.ts'
import { SimRedisClient } from './client.ts'
import type { SimRedisClientConnection } from './connection.ts'
import type { ObservedCommit } from './context.ts'
import { parseMovedAddress } from './resp.ts'

const THINK_MS = [1_000, 10_000] as const
const KEY_COUNT = 50

export class PipelinedWriteClient extends SimRedisClient {
  #writeCount = 0

  protected greet(): void {}

  protected async lastRound(): Promise<void> {}

  protected async round(): Promise<void> {
    const { rng, context } = this
    await this.pause(THINK_MS)
    const keys = rng.chance(0.5) ? [this.#drawKey()] : [this.#drawKey(), this.#drawKey()]
    const address = this.drawAddress(
      context.servers.some(context.isProxy) && rng.chance(0.7) ? 'proxy' : 'main port',
    )
    // This write only finds out whether the server redirects the key to another master.
    const master = parseMovedAddress(await this.connectionTo(address).ask(['del', keys[0] ?? '']))
    await this.#stream(this.connectionTo(master ?? address), keys)
  }

  /** Draws a key, if possible one whose slot is moving. */
  #drawKey(): string {
    const { cluster } = this.context
    const moving = cluster.chains.flatMap((chain) => cluster.config(chain)?.moving?.slots ?? [])
    const keys = Array.from({ length: 10 }, () => asKey(`stream:${this.rng.below(KEY_COUNT)}`))
    return keys.find((key) => rangesContainSlot(moving, slotOfKey(key))) ?? keys[0] ?? ''
  }

  /** Pipelines writes, and checks that none is answered before its commit, and that they commit in order. */
  async #stream(connection: SimRedisClientConnection, keys: readonly string[]): Promise<void> {
    const { rng, context } = this
    const gapMs = rng.scale(3, 60)
    let last: { readonly value: string; readonly commit: ObservedCommit } | null = null
    for (let batchesLeft = rng.between(5, 20); batchesLeft > 0 && connection.isOpen; batchesLeft--) {
      for (let writesLeft = rng.between(1, 3); writesLeft > 0; writesLeft--) {
        const value = `${this.name}.${++this.#writeCount}`
        context.commits.set(value, null)
        connection.send(['set', rng.pick(keys), value], (reply) => {
          if (reply !== '+OK') return
          const commit = context.commits.get(value) ?? null
          if (commit === null) return this.fail('a write is answered after its commit', value)
          if (last !== null && isBefore(commit, last.commit))
            this.fail(
              'the requests of a connection take effect in their order',
              `${value} has overtaken ${last.value} at ${connection.address}`,
            )
          last = { value, commit }
        })
      }
      await this.sleep(gapMs)
    }
    await connection.ask(['ping']) // replies come in order, so this waits for those of all writes
  }
}

const isBefore = (one: ObservedCommit, other: ObservedCommit): boolean =>
  one.chain === other.chain ? one.seq < other.seq : one.atUs < other.atUs
