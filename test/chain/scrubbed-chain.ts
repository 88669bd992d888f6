import assert from 'node:assert/strict'
import type { ChainLimits } from '../../chain/limits.ts'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import type { WriteCommand } from '../../protocol/commands.ts'
import { asEpoch, asKey, asMillis, asServerId, type Key } from '../../protocol/ids.ts'
import type { ScrubProgress } from '../../protocol/scrub.ts'
import { ChainWorld, type WorldOptions } from '../support/chain-world.ts'

export const KEYS = 40
export const keyAt = (i: number) => asKey(`k${String(i).padStart(2, '0')}`)
export const FAR_WALL_MS = asMillis(1e12)

/** A chain with 40 keys, of which every fourth expires, and with one session. */
export class ScrubbedChain {
  readonly world: ChainWorld
  /** The first reason of each member that was found damaged. */
  readonly damaged = new Map<string, string>()
  requestCount = 0

  constructor(members: number, options: Partial<WorldOptions> = {}, limits: Partial<ChainLimits> = {}) {
    const all = { scrubRowsMax: 8, scrubItemsMax: 8, ...limits }
    this.world = new ChainWorld({ seed: 1, servers: members, members, limits: all, ...options })
    this.world.onEffect = ({ id }, effect) => {
      if (effect.type === 'damage' && !this.damaged.has(id)) this.damaged.set(id, effect.reason)
      if (effect.type === 'send' && effect.message.type === 'scrub-request') this.requestCount++
    }
    for (const server of this.world.servers) this.world.tellConfig(server)
    this.tick()
    this.write({ type: 'open-session' })
    for (let i = 0; i < KEYS; i++) this.put(i)
    this.tick()
  }

  store(server: string) {
    return this.world.server(asServerId(server)).store
  }

  get head() {
    return this.world.server(this.world.config.members[0]?.server ?? asServerId(''))
  }

  get progress() {
    return this.head.store.meta.scrub
  }

  write(command: WriteCommand): void {
    const request = this.world.nextRequest()
    this.head.iterate([{ type: 'write', request, owner: NON_USER_SESSION_OWNER, identity: null, command }])
  }

  put(i: number): void {
    const expiry = { type: 'set', atWallMs: i % 4 === 0 ? FAR_WALL_MS : asMillis(0) } as const
    this.write({ type: 'put', key: keyAt(i), value: new Uint8Array(10), expiry, condition: null })
  }

  /** Lets time pass, and then delivers and syncs everything. `meanwhile` runs before each round. */
  tick(ms = 100, meanwhile = () => {}): void {
    const { world } = this
    world.nowMs += ms
    for (const server of world.servers) server.iterate([{ type: 'tick' }])
    this.settle(meanwhile)
  }

  settle(meanwhile = () => {}): void {
    const { world } = this
    do {
      meanwhile()
      for (const link of world.busyLinks()) link.to.iterate(world.take(link, link.messages.length))
      this.syncAll()
    } while (world.busyLinks().length > 0)
  }

  syncAll(): void {
    const { world } = this
    for (const server of world.servers.filter(({ log, up }) => up && log.unsynced > 0)) {
      world.sync(server)
      world.tellSynced(server)
    }
  }

  /** Orders a scrub, and lets it run until it has ended or has found a damaged member. */
  scrub(meanwhile?: () => void, order = `order at ${this.world.nowMs}`): void {
    this.world.scrubOrder = order
    const hasEnded = () => this.progress?.order === order && !this.progress.isRunning
    for (let i = 0; i < 200 && !hasEnded() && this.damaged.size === 0; i++) this.tick(100, meanwhile)
    this.world.scrubOrder = null
    assert.ok(hasEnded() || this.damaged.size > 0, 'the scrub does not end')
  }

  dropHead(): void {
    const { world, head } = this
    world.crash(head)
    const { config } = world
    world.publish({ ...config, epoch: asEpoch(config.epoch + 1), members: config.members.slice(1) })
    for (const server of world.servers) world.tellConfig(server)
  }
}

/** Returns the result of a scrub that has found the members tied in one key. */
export const progressWithTie = (key: Key): ScrubProgress => ({
  order: null,
  isRunning: false,
  cursor: null,
  rows: 0,
  beganAtWallMs: 0,
  endedAtWallMs: 0,
  differences: [
    {
      table: 'items',
      row: { number: 0, key },
      text: '',
      wasUndecided: true,
      witnesses: [asServerId('away')],
    },
  ],
})
